// Memory that processes share through files, sealed so that none can shrink it while another uses it.
#pragma once

#include <stddef.h>

/// A new memory file of `size` zero bytes, whose size is sealed. Closed on exec. Returns -1 and sets errno on failure.
int nacre_sealed_memory(size_t size);
/// Whether a file is sealed against shrinking. Touching mapped memory beyond the end of a file would crash the program.
int nacre_cannot_shrink(int file);
