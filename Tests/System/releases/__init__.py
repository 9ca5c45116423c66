"""Records releases in tools/releases, and checks the program against those records."""
