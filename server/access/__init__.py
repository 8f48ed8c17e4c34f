"""Who the caller is and what they may do: identities, roles and tokens."""
