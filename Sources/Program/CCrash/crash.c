#define _GNU_SOURCE
#include "crash.h"

#include <dlfcn.h>
#include <errno.h>
#include <execinfo.h>
#include <fcntl.h>
#include <limits.h>
#include <link.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <time.h>
#include <ucontext.h>
#include <unistd.h>

enum { max_frames = 64, signal_stack_bytes = 128 << 10, report_timeout_seconds = 10, build_id_bytes = 10 };

static const struct {
    int number;
    const char *name;
} fatal[] = {{SIGSEGV, "SIGSEGV"}, {SIGBUS, "SIGBUS"},   {SIGILL, "SIGILL"}, {SIGTRAP, "SIGTRAP"},
             {SIGFPE, "SIGFPE"},   {SIGABRT, "SIGABRT"}, {SIGSYS, "SIGSYS"}};
enum { fatal_count = sizeof fatal / sizeof fatal[0] };

static atomic_bool is_installed;
static char report_directory[PATH_MAX - 64];
// The handler reads one description while the other is being replaced.
static char descriptions[2][2048];
static atomic_int current_description;

// MARK: The report. The heap may be damaged, so nothing here allocates.

struct text {
    char bytes[8192];
    size_t length;
};

static void add(struct text *text, const char *part) {
    while (*part && text->length < sizeof text->bytes - 1) text->bytes[text->length++] = *part++;
    text->bytes[text->length] = 0;
}

static void add_number(struct text *text, uint64_t number, unsigned radix) {
    char digits[24], *first = digits + sizeof digits - 1;
    *first = 0;
    do *--first = "0123456789abcdef"[number % radix];
    while (number /= radix);
    add(text, first);
}

static void add_line(struct text *text, const char *name, const char *value) {
    add(text, name);
    add(text, value);
    add(text, "\n");
}

static void add_frame(struct text *text, char *address) {
    Dl_info module, program;
    add(text, "frame ");
    if (dladdr(address, &module) && dladdr(&is_installed, &program)) {
        const char *slash = strrchr(module.dli_fname, '/');
        add(text, module.dli_fbase == program.dli_fbase ? "nacre" : slash ? slash + 1 : module.dli_fname);
        add(text, "+0x");
        add_number(text, (uint64_t)(address - (char *)module.dli_fbase), 16);
    } else {
        // An address outside all code may be overwritten by users' data.
        add(text, "unknown");
    }
    add(text, "\n");
}

static void add_backtrace(struct text *text, const ucontext_t *context) {
#if defined(__x86_64__)
    char *fault = (char *)context->uc_mcontext.gregs[REG_RIP];
#else
    char *fault = (char *)context->uc_mcontext.pc;
#endif
    add_frame(text, fault);
    void *frames[max_frames];
    int count = backtrace(frames, max_frames), index = 0;
    // The first frames are those of this handler.
    while (index < count && frames[index] != fault) index++;
    // A return address may belong to the line after the call.
    while (++index < count) add_frame(text, (char *)frames[index] - 1);
}

static void write_text(int descriptor, const struct text *text) {
    for (size_t done = 0; done < text->length;) {
        ssize_t count = write(descriptor, text->bytes + done, text->length - done);
        if (count <= 0) return;
        done += (size_t)count;
    }
}

static void store(const struct text *report, time_t now) {
    static struct text path;
    add(&path, report_directory);
    add(&path, "/");
    add_number(&path, (uint64_t)now, 10);
    add(&path, ".");
    add_number(&path, (uint64_t)getpid(), 10);
    add(&path, ".crash");
    int descriptor = open(path.bytes, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0640);
    if (descriptor >= 0) write_text(descriptor, report);
}

static void handle(int number, siginfo_t *info, void *context) {
    static atomic_flag is_reporting = ATOMIC_FLAG_INIT;
    // The first thread ends the process.
    while (atomic_flag_test_and_set(&is_reporting)) pause();
    // The disk may hang, or the crash may have left a lock of the loader taken.
    signal(SIGALRM, SIG_DFL);
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGALRM);
    pthread_sigmask(SIG_UNBLOCK, &signals, NULL);
    alarm(report_timeout_seconds);

    static struct text report;
    char thread[17] = {0};
    prctl(PR_GET_NAME, thread);
    time_t now = time(NULL);
    add(&report, "nacre has crashed\n");
    add(&report, descriptions[atomic_load(&current_description)]);
    add(&report, "time ");
    add_number(&report, (uint64_t)now, 10);
    add(&report, "\nprocess ");
    add_number(&report, (uint64_t)getpid(), 10);
    add(&report, "\n");
    add_line(&report, "thread ", thread);
    for (int index = 0; index < fatal_count; index++) {
        if (fatal[index].number == number) add_line(&report, "signal ", fatal[index].name);
    }
    if (info->si_code <= 0 && info->si_pid != getpid()) add(&report, "sender another process\n");
    add_backtrace(&report, context);
    add(&report, "end of the crash report\n");
    if (report_directory[0]) store(&report, now);
    write_text(STDERR_FILENO, &report);

    // The signal is blocked until this handler returns.
    signal(number, SIG_DFL);
    raise(number);
}

// MARK: Stacks for the handler, without which a stack overflow would leave no report.

static pthread_key_t stack_key;

static void remove_signal_stack(void *memory) {
    stack_t none = {.ss_flags = SS_DISABLE};
    if (sigaltstack(&none, NULL) == 0) munmap(memory, signal_stack_bytes);
}

static void add_signal_stack(void) {
    void *memory = mmap(NULL, signal_stack_bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (memory == MAP_FAILED) return;
    stack_t stack = {.ss_sp = memory, .ss_size = signal_stack_bytes};
    sigaltstack(&stack, NULL);
    pthread_setspecific(stack_key, memory);
}

struct thread_start {
    void *(*function)(void *);
    void *argument;
};

static void *start_thread(void *allocated) {
    struct thread_start start = *(struct thread_start *)allocated;
    free(allocated);
    add_signal_stack();
    return start.function(start.argument);
}

// Replaces the function of the C library, because libraries start most threads.
int pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*function)(void *), void *argument) {
    __typeof__(pthread_create) *create = dlsym(RTLD_NEXT, "pthread_create");
    if (!atomic_load(&is_installed)) return create(thread, attributes, function, argument);
    struct thread_start *start = malloc(sizeof *start);
    if (!start) return EAGAIN;
    *start = (struct thread_start){function, argument};
    int failure = create(thread, attributes, start_thread, start);
    if (failure) free(start);
    return failure;
}

// MARK: Setup

void nacre_crash_install(const char *directory) {
    if (atomic_load(&is_installed) || pthread_key_create(&stack_key, remove_signal_stack) != 0) return;
    if (strlen(directory) < sizeof report_directory) strcpy(report_directory, directory);
    // The first call loads the unwinder, which allocates.
    void *frame;
    backtrace(&frame, 1);
    add_signal_stack();
    struct sigaction action = {.sa_sigaction = handle, .sa_flags = SA_SIGINFO | SA_ONSTACK};
    // A fault in the handler then ends the process.
    for (int index = 0; index < fatal_count; index++) sigaddset(&action.sa_mask, fatal[index].number);
    for (int index = 0; index < fatal_count; index++) sigaction(fatal[index].number, &action, NULL);
    atomic_store(&is_installed, 1);
}

void nacre_crash_describe(const char *lines) {
    int next = !atomic_load(&current_description);
    snprintf(descriptions[next], sizeof descriptions[next], "%s", lines);
    atomic_store(&current_description, next);
}

static char build_id[2 * build_id_bytes + 1];

// The first module is the program.
static int read_build_id(struct dl_phdr_info *module, size_t size, void *unused) {
    for (int index = 0; index < module->dlpi_phnum; index++) {
        const ElfW(Phdr) *segment = &module->dlpi_phdr[index];
        if (segment->p_type != PT_NOTE) continue;
        const char *next = (const char *)(module->dlpi_addr + segment->p_vaddr), *end = next + segment->p_memsz;
        while (next + sizeof(ElfW(Nhdr)) <= end) {
            const ElfW(Nhdr) *note = (const ElfW(Nhdr) *)next;
            const char *value = next + sizeof *note + ((note->n_namesz + 3) & ~3U);
            if (note->n_type == NT_GNU_BUILD_ID) {
                for (unsigned byte = 0; byte < note->n_descsz && byte < build_id_bytes; byte++) {
                    snprintf(build_id + 2 * byte, 3, "%02x", (unsigned char)value[byte]);
                }
            }
            next = value + ((note->n_descsz + 3) & ~3U);
        }
    }
    return 1;
}

static void find_build_id(void) { dl_iterate_phdr(read_build_id, NULL); }

const char *nacre_build_id(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, find_build_id);
    return build_id;
}
