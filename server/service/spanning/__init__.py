"""Requests that span workspaces, and so may need other shards (SPEC K26, K28)."""
