#include "AllocationCounter.h"

#include <errno.h>
#include <stddef.h>

// The entries of the allocators under the names that they keep for those who stand in front of them: tcmalloc's, where the program
// is linked with it, or glibc's.
extern void *tc_malloc(size_t) __attribute__((weak));
extern void *tc_calloc(size_t, size_t) __attribute__((weak));
extern void *tc_realloc(void *, size_t) __attribute__((weak));
extern void *tc_memalign(size_t, size_t) __attribute__((weak));
extern void *__libc_malloc(size_t);
extern void *__libc_calloc(size_t, size_t);
extern void *__libc_realloc(void *, size_t);
extern void *__libc_memalign(size_t, size_t);

static __thread uint64_t count __attribute__((tls_model("initial-exec")));

static __thread uint64_t bytes __attribute__((tls_model("initial-exec")));

uint64_t allocation_count(void) { return count; }

uint64_t allocation_bytes(void) { return bytes; }

#if __has_feature(address_sanitizer)

// The sanitizer needs its own allocator, and calls this for each allocation.
void __sanitizer_malloc_hook(const volatile void *memory, size_t size) {
    count++;
    bytes += size;
}

#else

void *malloc(size_t size) {
    count++;
    bytes += size;
    return (tc_malloc ? tc_malloc : __libc_malloc)(size);
}

void *calloc(size_t number, size_t size) {
    count++;
    bytes += number * size;
    return (tc_calloc ? tc_calloc : __libc_calloc)(number, size);
}

void *realloc(void *old, size_t size) {
    count++;
    bytes += size;
    return (tc_realloc ? tc_realloc : __libc_realloc)(old, size);
}

void *aligned_alloc(size_t alignment, size_t size) {
    count++;
    bytes += size;
    return (tc_memalign ? tc_memalign : __libc_memalign)(alignment, size);
}

void *memalign(size_t alignment, size_t size) {
    count++;
    bytes += size;
    return (tc_memalign ? tc_memalign : __libc_memalign)(alignment, size);
}

int posix_memalign(void **result, size_t alignment, size_t size) {
    count++;
    bytes += size;
    void *memory = (tc_memalign ? tc_memalign : __libc_memalign)(alignment, size);
    if (memory == NULL) return ENOMEM;
    *result = memory;
    return 0;
}

#endif
