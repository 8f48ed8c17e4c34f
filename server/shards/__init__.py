"""Shards: several servers or clusters that each own some of the workspaces."""
