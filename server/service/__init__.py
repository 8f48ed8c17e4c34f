"""The service layer: decides what a caller may do, and does it. The interfaces in `api/` only translate."""
