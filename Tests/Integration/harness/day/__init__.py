"""The parts of operations/test_day.py: a cluster, its work, its faults, and those who watch it."""
