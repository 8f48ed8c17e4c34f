"""The text and spatial search of an open project."""
