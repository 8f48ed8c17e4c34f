"""Child processes, and the budgets that bound what requests hold."""
