#pragma once

#include <sys/types.h>

/// Starts this program again, in a session of its own. Its output goes to a new pseudo-terminal, and it gets SIGHUP when
/// `terminal` is closed. Its standard input is a private file in memory that contains `input`. It inherits no other
/// descriptor, and no ignored or blocked signal. Returns 0 or an errno.
int nacre_spawn_on_terminal(
    char *const arguments[], char *const environment[], const char *input, pid_t *process, int *terminal);
