"""Validating values and rows against a contract, within limits."""
