"""Paced clients of every protocol, which compare all that they read with a model, and outlive errors."""
