"""The router: it relays each request and websocket to the shard that owns its slot, and has no state of its own."""
