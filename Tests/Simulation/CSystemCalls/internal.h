#pragma once
#undef _FORTIFY_SOURCE
#define _GNU_SOURCE

#include <dlfcn.h>
#include <errno.h>

#include "system_calls.h"

extern system_call_handler simulation_handler;
extern int is_in_simulated_process;

/// The function that this module replaces.
#define REAL(name) \
    ({ \
        static __typeof__(&name) next; \
        if (!next) next = (__typeof__(&name))dlsym(RTLD_NEXT, #name); \
        next; \
    })

/// Asks the handler, and reports an error as the C library does.
#define SIMULATE(...) SIMULATE_WITH_FIVE(__VA_ARGS__, 0, 0, 0, 0, 0)
#define SIMULATE_WITH_FIVE(call, a, b, c, d, e, ...) \
    ({ \
        long result = simulation_handler(call, (long)(a), (long)(b), (long)(c), (long)(d), (long)(e)); \
        if (result < 0) errno = (int)-result; \
        result < 0 ? -1 : result; \
    })
