"""tools/thrash --full: small, unequal OSDs that run full, and that no administrator helps."""
