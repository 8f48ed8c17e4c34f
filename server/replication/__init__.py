"""Replication on a cluster node: catch-up, comparison and repair of replicas, and requests from other nodes."""
