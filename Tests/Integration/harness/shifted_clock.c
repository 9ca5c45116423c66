// Preloaded, this moves the wall clock by the seconds that the symbolic link OFFSET_LINK names.
// Unlike libfaketime, it leaves timers alone.
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *now) {
    char offset[32] = {0};
    if (syscall(SYS_clock_gettime, clock, now) != 0) return -1;
    if (clock == CLOCK_REALTIME && readlink(OFFSET_LINK, offset, sizeof offset - 1) > 0) now->tv_sec += atol(offset);
    return 0;
}

time_t time(time_t *result) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    if (result) *result = now.tv_sec;
    return now.tv_sec;
}
