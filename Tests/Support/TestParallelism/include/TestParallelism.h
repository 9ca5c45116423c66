// This module has no interface: it acts when the tests are loaded.
