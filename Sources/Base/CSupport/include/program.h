// What a finished program knows about itself, and how a process continues as another program.
#pragma once

#ifdef __cplusplus
extern "C" {
#endif

/// The build, as `tools/package` has written it into the program; empty for others.
const char *nacre_build(void);

/// Continues as the program at `path`, with the same process number, arguments, environment and standard files. All
/// other files are closed. Signals have their usual effect again; SIGHUP stays ignored if `ignores_hangup` is not 0.
/// Returns only on failure, with the errno.
int nacre_continue_as(const char *path, char *const arguments[], int ignores_hangup);

#ifdef __cplusplus
}
#endif
