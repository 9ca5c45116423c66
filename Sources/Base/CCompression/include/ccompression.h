// Compression with liblz4 and libzstd. Each is loaded on first use, so that other commands start without it.
// All functions are thread-safe. Those that return a length return a negative number if they fail.
#pragma once

#include <stdbool.h>
#include <stddef.h>

/// False if the library is missing. Its other functions must be called only after this has returned true.
bool nacre_lz4_load(void);
size_t nacre_lz4_bound(size_t count);
long nacre_lz4_compress(void *output, size_t room, const void *input, size_t count, int level);
/// Stops after `needed` bytes, if these are fewer than `room`.
long nacre_lz4_decompress(void *output, size_t room, const void *input, size_t count, size_t needed);

/// False if the library is missing. Its other functions must be called only after this has returned true.
bool nacre_zstd_load(void);
size_t nacre_zstd_bound(size_t count);
long nacre_zstd_compress(void *output, size_t room, const void *input, size_t count, int level);
/// The size of the content, as the frame states it.
long nacre_zstd_content_size(const void *input, size_t count);
long nacre_zstd_decompress(void *output, size_t room, const void *input, size_t count);
