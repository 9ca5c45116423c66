"""A random administrator for the commands that need files, devices or services, which the simulation leaves out."""
