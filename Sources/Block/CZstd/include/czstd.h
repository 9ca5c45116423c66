// Compression with libzstd. The library is loaded on first use, so that other commands start without it.
#pragma once

#include <stddef.h>

#ifdef __cplusplus
extern "C" {
#endif

/// Loads the library. Returns 0 if it is not installed; the other functions must not be called then.
int nacre_zstd_load(void);

/// The most bytes that `count` bytes take when they are compressed.
size_t nacre_zstd_bound(size_t count);

/// Writes one frame, and returns its length; -1 on failure. Any thread may call this.
long nacre_zstd_compress(void *output, size_t room, const void *input, size_t count, int level);

/// The length that a frame declares for its content; -1 if it declares none, or is no frame.
long nacre_zstd_content_size(const void *input, size_t count);

/// Returns the length of the content; -1 if the frame is damaged, or its content exceeds `room`.
long nacre_zstd_decompress(void *output, size_t room, const void *input, size_t count);

#ifdef __cplusplus
}
#endif
