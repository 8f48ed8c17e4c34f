"""SQL from clients on an open project, and the processes that run it."""
