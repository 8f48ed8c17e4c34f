"""Move assets between local files and a project: for Python programs, the embedded API and the command line.

Programs that use the driver import this, so it loads neither the web framework nor another SQLite.
"""
