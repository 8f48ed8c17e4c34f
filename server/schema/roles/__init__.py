"""The roles of a contract (`x-access`), and the part of a project that a role and a selection give to a user."""
