// How a thread waits for its next event: it polls for a while before it sleeps.
#pragma once

#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/// A thread's polling state. All times are nanoseconds of a monotonic clock. The initial state is all zeros.
typedef struct {
    /// Other threads needed the processor, so the thread does not poll until this time. `rest` is the length of that
    /// pause.
    uint64_t asleep_until;
    uint64_t rest;
    /// How long the thread was preempted recently, as of `lost_as_of`. Only long preemptions count. The value decays by
    /// an eighth of the time since then.
    uint64_t lost;
    uint64_t lost_as_of;
    /// Which of the last four waits were short enough for polling, as bits. Requests repeat their pattern of waits.
    uint8_t history;
    /// For each history, how many more of the waits that followed it were long than short.
    uint8_t misses[16];
    /// How many times the thread has skipped polling since it last polled for a wait that seemed long.
    uint8_t skipped;
} nacre_spinning;

/// Whether to poll before sleeping, this time.
int nacre_spinning_is_due(nacre_spinning *self, uint64_t now);
/// The thread has yielded the processor, and got it back after `nanoseconds`. Returns whether to continue polling.
int nacre_spinning_was_away(nacre_spinning *self, uint64_t nanoseconds, uint64_t now);
/// A wait has ended within the time for polling, or has outlasted it.
void nacre_spinning_ended(nacre_spinning *self, int was_short);

struct epoll_event;

/// Like `epoll_wait`, with the polling and the direct reading that the functions below ask for. They have no effect in a
/// program without the module `CEventLoop`, where SwiftNIO's event loop does everything.
int nacre_epoll_wait(int descriptor, struct epoll_event *events, int limit, int timeout);

/// From now on, when the calling thread waits for events with `epoll_wait`, it polls for this long before it sleeps; 0
/// ends that.
void nacre_look_before_sleeping(uint32_t microseconds);
/// How many waits of the calling thread have polled before they slept.
uint64_t nacre_waits_that_looked(void);
/// The processor time of the calling thread, excluding polling that found nothing.
uint64_t nacre_busy_nanoseconds(void);

/// The calling thread's `epoll_wait` calls this when bytes have arrived on a descriptor and nothing else has happened
/// there. If it returns 1, it has read them, and SwiftNIO's event loop does not get the event. If it returns 0, the
/// event loop gets the event.
typedef int (*nacre_readable)(void *context);
void nacre_when_readable(int descriptor, nacre_readable ready, void *context);
/// Unregisters the reader of `context`. If the descriptor has another context by now, that one stays.
void nacre_stop_reading(int descriptor, void *context);

/// Calls `body` when everything that has arrived was read, before the thread waits again. Returns 0, and does nothing,
/// when the thread is not reading, or when too many calls are waiting already: then the caller must schedule `body` on
/// the event loop.
int nacre_after_reading(void (*body)(void *context), void *context);

/// Signals that the calling thread's event loop has a new task. `epoll_wait` then returns when everything that has
/// arrived was read, instead of polling first.
void nacre_event_loop_has_task(void);

#ifdef __cplusplus
}
#endif
