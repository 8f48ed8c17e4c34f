"""The routes of the server, one module for each subject. `route_table.py` lists the modules."""
