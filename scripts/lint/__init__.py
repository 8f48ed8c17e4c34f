"""The checks of structure, prose and form that Ruff and Biome cannot make. `make lint` runs them."""
