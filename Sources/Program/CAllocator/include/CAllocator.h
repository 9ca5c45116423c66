// This module has no interface: a program that depends on it is linked with tcmalloc.
