"""tools/thrash: random faults in a cluster of real processes, while clients verify what they read."""
