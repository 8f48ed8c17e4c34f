"""What the write path knows about the Yjs updates of shared texts."""
