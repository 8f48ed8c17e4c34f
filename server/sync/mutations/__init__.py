"""From a mutation to its changes: the dry run and its checks."""
