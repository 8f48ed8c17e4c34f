"""Types, errors and small helpers that every layer uses."""
