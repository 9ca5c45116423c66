// Generic netlink, for messages to the kernel's drivers.
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#ifdef __cplusplus
extern "C" {
#endif

/// A generic netlink socket whose receives time out after this many milliseconds. -1 with errno.
int nacre_netlink_open(int milliseconds);

/// Subscribes the socket to a group of the kernel's messages. -1 with errno.
int nacre_netlink_join(int fd, uint32_t group);

/// A message to the kernel.
struct nacre_netlink_helper {
    /// A netlink socket, or a file of /sys.
    int file;
    /// The message that is written to it.
    void *message;
    size_t length;
    /// NULL, or a request that first asks for the family of the message.
    const void *question;
    size_t question_length;
    /// -1, or a file of /sys. Just before the message, its own text is written back to it. If the caller has stopped
    /// waiting for the answer by then, the message is not sent.
    int before;
};

/// Sends the message, and returns the length of the answer, or -1 with errno: ETIMEDOUT when the kernel has not
/// answered in time. If `room` is 0, no answer is read.
///
/// The kernel acts while it receives the message, and may hang there, so that not even a signal ends the caller. So
/// another process does this, and is left behind if it hangs. It has none of our files except these, so the message
/// cannot refer to any.
ssize_t nacre_ask_by_child(const struct nacre_netlink_helper *helper, void *answer, size_t room, int milliseconds);

#ifdef __cplusplus
}
#endif
