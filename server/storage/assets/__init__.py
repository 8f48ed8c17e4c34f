"""The format of assets, and their objects in a folder or bucket."""
