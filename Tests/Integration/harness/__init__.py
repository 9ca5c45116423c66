"""Starts daemons and clients for the integration tests."""
