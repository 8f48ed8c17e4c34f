"""Reading the past: earlier rows, differences between versions, merges and named versions."""
