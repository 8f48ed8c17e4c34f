"""What each workspace may use, and what it uses."""
