"""The commands of `sharelite`, one module each."""
