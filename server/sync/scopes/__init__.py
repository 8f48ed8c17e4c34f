"""What a client with a scope gets of a project: its rights, its file and its feed."""
