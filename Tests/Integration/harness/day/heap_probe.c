// Shows how much of its heap a program with tcmalloc uses, if it has this library in LD_PRELOAD. Resident memory also
// includes what was freed, so it hides small leaks.
//
// The result is the name of a thread, "heap KIB". That needs no descriptor, and works in the sandbox of any service.
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <unistd.h>

extern int MallocExtension_GetNumericProperty(const char *name, size_t *value) __attribute__((weak));

static void *report(void *unused) {
    size_t bytes;
    char name[32];
    while (sleep(1), MallocExtension_GetNumericProperty("generic.current_allocated_bytes", &bytes)) {
        snprintf(name, sizeof name, "heap %zu", bytes / 1024);
        prctl(PR_SET_NAME, name);
    }
    return unused;
}

__attribute__((constructor)) static void start(void) {
    if (!MallocExtension_GetNumericProperty) return;
    // The thread must not take the program's signals.
    sigset_t all, former;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &former);
    pthread_t thread;
    pthread_create(&thread, NULL, report, NULL);
    pthread_sigmask(SIG_SETMASK, &former, NULL);
}
