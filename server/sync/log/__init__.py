"""The log of a project: its entries, how they are stored, and how they are applied to the rows."""
