"""`sharelite shards`."""
