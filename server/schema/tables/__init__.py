"""From a contract to SQLite: tables, columns, indexes and triggers."""
