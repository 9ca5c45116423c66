// Reports of crashes: the signal and the backtrace of the thread that got it.
#pragma once

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/// From now on, a fatal signal writes a report to standard error, and to a file in `directory` unless that is empty.
/// The process then dies of the signal.
void nacre_crash_install(const char *directory);

/// Sets the first lines of the report. Calls must not overlap.
void nacre_crash_describe(const char *lines);

/// The first digits of the linker's id of this program; empty if it has none. All of it would look like a key.
const char *nacre_build_id(void);

/// Provided by Swift's runtime. With no buffer, the caller frees the result. NULL if the name is not mangled.
char *swift_demangle(const char *name, size_t length, char *buffer, size_t *size, uint32_t flags);

#ifdef __cplusplus
}
#endif
