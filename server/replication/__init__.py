"""A standalone server and a cluster node behind one interface; catch-up, repair and membership of a cluster node."""
