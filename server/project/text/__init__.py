"""Shared texts: their rows, and the Yjs updates in them."""
