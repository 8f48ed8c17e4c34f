"""`sharelite serve --shards N`: several shards and their router on one machine."""
