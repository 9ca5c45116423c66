#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

// Swift Testing starts all tests at once. A test with sockets then waits behind all those that only compute, until its
// timeouts expire. So one test runs for each processor. A package has no other way to set this for a plain `swift test`.
__attribute__((constructor)) static void limit_parallelism(void) {
    char width[24];
    snprintf(width, sizeof width, "%ld", sysconf(_SC_NPROCESSORS_ONLN));
    setenv("SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH", width, 0);
}
