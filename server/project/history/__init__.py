"""The history of an open project: named versions, differences, rollback, forks and merges."""
