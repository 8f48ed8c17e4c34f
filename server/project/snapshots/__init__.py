"""The snapshots of an open project, of its newest version and of earlier ones."""
