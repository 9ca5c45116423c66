#define _GNU_SOURCE
#include "csupport.h"

#include <errno.h>
#include <link.h>
#include <linux/capability.h>
#include <malloc.h>
#include <stdbool.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

// Present in programs that are linked with tcmalloc; tests are not.
extern void MallocExtension_ReleaseFreeMemory(void) __attribute__((weak));
extern void MallocExtension_ReleaseToSystem(size_t bytes) __attribute__((weak));

// Unmaps code of the program and its libraries, much of which was only needed at startup. Code that runs again is
// mapped again, from the page cache.
static int forget_code(struct dl_phdr_info *object, size_t size, void *unused) {
    (void)size, (void)unused;
    uintptr_t page = (uintptr_t)sysconf(_SC_PAGESIZE);
    for (int n = 0; n < object->dlpi_phnum; n++) {
        const ElfW(Phdr) *part = &object->dlpi_phdr[n];
        // A read-only segment is never modified, so it can be reloaded from the file.
        if (part->p_type != PT_LOAD || part->p_flags & PF_W) continue;
        uintptr_t start = (object->dlpi_addr + part->p_vaddr) / page * page;
        uintptr_t end = object->dlpi_addr + part->p_vaddr + part->p_filesz;
        madvise((void *)start, end - start, MADV_DONTNEED);
    }
    return 0;
}

void nacre_memory_give_back(void) {
    if (MallocExtension_ReleaseFreeMemory) MallocExtension_ReleaseFreeMemory();
    else malloc_trim(0);
    dl_iterate_phdr(forget_code, NULL);
}

static int lock_code(struct dl_phdr_info *object, size_t size, void *unused) {
    (void)size, (void)unused;
    for (int n = 0; n < object->dlpi_phnum; n++) {
        const ElfW(Phdr) *part = &object->dlpi_phdr[n];
        if (part->p_type != PT_LOAD) continue;
        if (mlock2((void *)(object->dlpi_addr + part->p_vaddr), part->p_filesz, MLOCK_ONFAULT) != 0) return errno;
    }
    return 0;
}

static int count_loads(struct dl_phdr_info *object, size_t size, void *count) {
    (void)size;
    *(unsigned long long *)count = object->dlpi_adds;
    return 1;
}

int nacre_memory_lock_code(void) {
    static unsigned long long locked_loads;
    static int failure;
    unsigned long long loads = 0;
    dl_iterate_phdr(count_loads, &loads);
    if (loads != locked_loads) failure = dl_iterate_phdr(lock_code, NULL);
    locked_loads = loads;
    return failure;
}

void nacre_memory_become_io_flusher(void) { prctl(PR_SET_IO_FLUSHER, 1, 0, 0, 0); }

void nacre_memory_drop_capability(void) {
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3];
    if (syscall(SYS_capget, &header, sets) != 0) return;
    unsigned others = ~CAP_TO_MASK(CAP_SYS_RESOURCE);
    sets[0].effective &= others, sets[0].permitted &= others, sets[0].inheritable &= others;
    syscall(SYS_capset, &header, sets);
}

void nacre_memory_trim(size_t bytes) {
    if (MallocExtension_ReleaseToSystem) MallocExtension_ReleaseToSystem(bytes);
}

// A variable of Swift's runtime, which reads it at each check.
extern bool _swift_disableExclusivityChecking;

void nacre_trust_exclusivity(void) { _swift_disableExclusivityChecking = true; }
