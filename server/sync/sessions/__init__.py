"""What a connected client receives: the changefeed, presence, and the protocol of its websocket."""
