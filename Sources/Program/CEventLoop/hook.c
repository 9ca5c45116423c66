#include "hook.h"

#include "spinning.h"

// Replaces the C library's function, in which SwiftNIO's event loop sleeps. SwiftNIO has no option to poll first.
int epoll_wait(int descriptor, struct epoll_event *events, int limit, int timeout) {
    return nacre_epoll_wait(descriptor, events, limit, timeout);
}
