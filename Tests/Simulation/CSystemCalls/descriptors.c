// Sockets, epoll and files.
#include "internal.h"

#include <fcntl.h>
#include <ifaddrs.h>
#include <poll.h>
#include <stdarg.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/timerfd.h>
#include <sys/uio.h>
#include <unistd.h>

// The standard streams of a simulated process are simulated too.
static int is_simulated(int descriptor) {
    return is_in_simulated_process && (descriptor >= first_simulated_descriptor || (descriptor >= 0 && descriptor <= 2));
}

#define CREATE(name, call, ...) return is_in_simulated_process ? SIMULATE(call, __VA_ARGS__) : REAL(name)(__VA_ARGS__)
#define USE(name, call, ...) return is_simulated(file) ? SIMULATE(call, __VA_ARGS__) : REAL(name)(__VA_ARGS__)
// With _GNU_SOURCE, addresses are unions.
#define USE_ADDRESS(name, call, size) \
    return is_simulated(file) ? SIMULATE(call, file, address.__sockaddr__, size) : REAL(name)(file, address, size)

int socket(int domain, int type, int protocol) { CREATE(socket, call_socket, domain, type, protocol); }
int bind(int file, __CONST_SOCKADDR_ARG address, socklen_t size) { USE_ADDRESS(bind, call_bind, size); }
int connect(int file, __CONST_SOCKADDR_ARG address, socklen_t size) { USE_ADDRESS(connect, call_connect, size); }
int listen(int file, int backlog) { USE(listen, call_listen, file, backlog); }
int getsockname(int file, __SOCKADDR_ARG address, socklen_t *size) { USE_ADDRESS(getsockname, call_getsockname, size); }
int getpeername(int file, __SOCKADDR_ARG address, socklen_t *size) { USE_ADDRESS(getpeername, call_getpeername, size); }

int accept4(int file, __SOCKADDR_ARG address, socklen_t *size, int flags) {
    return is_simulated(file) ? SIMULATE(call_accept, file) : REAL(accept4)(file, address, size, flags);
}

int getsockopt(int file, int level, int name, void *value, socklen_t *size) {
    USE(getsockopt, call_getsockopt, file, level, name, value, size);
}

int setsockopt(int file, int level, int name, const void *value, socklen_t size) {
    USE(setsockopt, call_setsockopt, file, level, name, value, size);
}

int close(int file) { USE(close, call_close, file); }
ssize_t read(int file, void *bytes, size_t count) { USE(read, call_read, file, bytes, count); }
ssize_t recv(int file, void *bytes, size_t count, int flags) { USE(recv, call_read, file, bytes, count, flags); }
ssize_t writev(int file, const struct iovec *pieces, int count) { USE(writev, call_writev, file, pieces, count); }

ssize_t write(int file, const void *bytes, size_t count) {
    struct iovec piece = {(void *)bytes, count};
    return is_simulated(file) ? writev(file, &piece, 1) : REAL(write)(file, bytes, count);
}

ssize_t sendmsg(int file, const struct msghdr *message, int flags) {
    return is_simulated(file) ? writev(file, message->msg_iov, (int)message->msg_iovlen) : REAL(sendmsg)(file, message, flags);
}

// The one optional argument of a function, which may be missing.
#define OPTIONAL(last) \
    ({ \
        va_list arguments; \
        va_start(arguments, last); \
        long value = va_arg(arguments, long); \
        va_end(arguments); \
        value; \
    })

int fcntl(int file, int command, ...) {
    long argument = OPTIONAL(command);
    USE(fcntl, call_fcntl, file, command, argument);
}

int ioctl(int file, unsigned long request, ...) {
    long argument = OPTIONAL(request);
    USE(ioctl, call_ioctl, file, request, argument);
}

int poll(struct pollfd *files, nfds_t count, int timeout) { CREATE(poll, call_poll, files, count, timeout); }
int epoll_create(int size) { CREATE(epoll_create, call_epoll_create, size); }

int epoll_ctl(int file, int operation, int other, struct epoll_event *event) {
    USE(epoll_ctl, call_epoll_ctl, file, operation, other, event);
}

int epoll_pwait(int file, struct epoll_event *events, int limit, int timeout, const sigset_t *signals) {
    USE(epoll_pwait, call_epoll_wait, file, events, limit, timeout, signals);
}

int eventfd(unsigned int count, int flags) { CREATE(eventfd, call_eventfd, count, flags); }
int eventfd_read(int file, eventfd_t *value) { return read(file, value, sizeof *value) < 0 ? -1 : 0; }
int eventfd_write(int file, eventfd_t value) { return write(file, &value, sizeof value) < 0 ? -1 : 0; }
int timerfd_create(int clock, int flags) { CREATE(timerfd_create, call_timerfd_create, clock, flags); }

int timerfd_settime(int file, int flags, const struct itimerspec *value, struct itimerspec *old) {
    USE(timerfd_settime, call_timerfd_settime, file, flags, value, old);
}

int open(const char *path, int flags, ...) {
    long mode = OPTIONAL(flags);
    CREATE(open, call_open, path, flags, mode);
}

// A simulated process sees nothing of this machine.

int access(const char *path, int mode) {
    if (!is_in_simulated_process) return REAL(access)(path, mode);
    errno = ENOENT;
    return -1;
}

int stat(const char *path, struct stat *status) {
    if (!is_in_simulated_process) return REAL(stat)(path, status);
    memset(status, 0, sizeof *status);
    errno = ENOENT;
    return strcmp(path, "/proc/self/ns/pid") == 0 ? 0 : -1;
}

int getifaddrs(struct ifaddrs **first) {
    if (!is_in_simulated_process) return REAL(getifaddrs)(first);
    errno = ENOSYS;
    return -1;
}
