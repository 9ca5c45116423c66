"""Starts daemons and clients for the integration tests, and for the Python packages in Tests/System."""
