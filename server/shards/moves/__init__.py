"""Moves slots between shards while people edit. `move_target.py` drives a move; read it first."""
