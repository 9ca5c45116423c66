// Shows how much of its heap a program with tcmalloc uses, if it has this library in LD_PRELOAD. Resident memory also
// includes what was freed, so it hides small leaks.
//
// The results are the names of two threads, "heap KIB" and "arrays KIB". That needs no descriptor, and works in the
// sandbox of any service.
#include <malloc.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <unistd.h>

extern int MallocExtension_GetNumericProperty(const char *name, size_t *value) __attribute__((weak));

// The arrays of C++ are counted separately. They are RocksDB's cached blocks and memtables, which have limits, but may
// take hours to reach them.
static _Atomic size_t array_bytes;

void *new_array(size_t size) __asm__("_Znam");
void delete_array(void *array) __asm__("_ZdaPv");
void delete_sized_array(void *array, size_t size) __asm__("_ZdaPvm");

void *new_array(size_t size) {
    void *array = malloc(size);
    array_bytes += malloc_usable_size(array);
    return array;
}

void delete_array(void *array) {
    array_bytes -= malloc_usable_size(array);
    free(array);
}

void delete_sized_array(void *array, size_t size) { delete_array(array); }

static void *report_heap(void *unused) {
    size_t bytes;
    char name[32];
    while (sleep(1), MallocExtension_GetNumericProperty("generic.current_allocated_bytes", &bytes)) {
        snprintf(name, sizeof name, "heap %zu", (bytes - array_bytes) / 1024);
        prctl(PR_SET_NAME, name);
    }
    return unused;
}

static void *report_arrays(void *unused) {
    for (char name[32];; sleep(1)) {
        snprintf(name, sizeof name, "arrays %zu", array_bytes / 1024);
        prctl(PR_SET_NAME, name);
    }
    return unused;
}

__attribute__((constructor)) static void start(void) {
    if (!MallocExtension_GetNumericProperty) return;
    // The threads must not take the program's signals.
    sigset_t all, former;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &former);
    pthread_t thread;
    pthread_create(&thread, NULL, report_heap, NULL);
    pthread_create(&thread, NULL, report_arrays, NULL);
    pthread_sigmask(SIG_SETMASK, &former, NULL);
}
