// Time, randomness and the identity of a process.
#include "internal.h"

#include <sched.h>
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

system_call_handler simulation_handler;
int is_in_simulated_process;

void set_in_simulated_process(int is_inside) { is_in_simulated_process = is_inside; }

int clock_gettime(clockid_t clock, struct timespec *time) {
    if (!is_in_simulated_process) return REAL(clock_gettime)(clock, time);
    long now = SIMULATE(call_clock, clock);
    *time = (struct timespec){now / 1000000000, now % 1000000000};
    return 0;
}

time_t time(time_t *result) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    if (result) *result = now.tv_sec;
    return now.tv_sec;
}

pid_t getpid(void) { return is_in_simulated_process ? SIMULATE(call_getpid, 0) : REAL(getpid)(); }

int gethostname(char *name, size_t size) {
    return is_in_simulated_process ? SIMULATE(call_gethostname, name, size) : REAL(gethostname)(name, size);
}

int kill(pid_t process, int number) {
    return is_in_simulated_process ? SIMULATE(call_kill, process, number) : REAL(kill)(process, number);
}

sighandler_t signal(int number, sighandler_t handler) {
    return is_in_simulated_process ? SIG_DFL : REAL(signal)(number, handler);
}

// Swift's runtime gets its random numbers here.
long syscall(long number, ...) {
    long a[6];
    va_list arguments;
    va_start(arguments, number);
    for (int n = 0; n < 6; n++) a[n] = va_arg(arguments, long);
    va_end(arguments);
    if (number == SYS_getrandom && simulation_handler) return SIMULATE(call_random, a[0], a[1]);
    return REAL(syscall)(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}

static int random_bytes(unsigned char *bytes, int count) { return SIMULATE(call_random, bytes, count) == count; }
static int random_status(void) { return 1; }

void simulate_system_calls(system_call_handler handler) {
    simulation_handler = handler;
    // OpenSSL's RAND_METHOD. Its own generators would mix in the time and the thread.
    static const struct {
        void *seed, *bytes, *cleanup, *add, *pseudorandom, *status;
    } method = {.bytes = random_bytes, .pseudorandom = random_bytes, .status = random_status};
    void *library = dlopen("libssl.so.3", RTLD_NOW | RTLD_LOCAL);
    int (*set)(const void *) = library ? dlsym(library, "RAND_set_rand_method") : NULL;
    if (!set || !set(&method)) abort();
}

void stay_on_processor(void) {
    cpu_set_t processors;
    CPU_ZERO(&processors);
    CPU_SET(sched_getcpu(), &processors);
    sched_setaffinity(0, sizeof processors, &processors);
}

void use_idle_priority(void) { sched_setscheduler(0, SCHED_IDLE, &(struct sched_param){0}); }
