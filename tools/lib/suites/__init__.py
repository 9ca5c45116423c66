"""The suites of tools/test: their table, how they run, and the record of their results."""
