// To wake a sleeping thread, another processor has to interrupt the thread's processor, which is asleep by then. On a
// virtual machine this takes 20 to 30 microseconds, several times for each write that goes through three OSDs. Polling
// for events, while yielding the processor, takes only a few.
//
// If other threads want the processor, polling is slower: they keep it for milliseconds. It is also slower if a virtual
// machine or a container has a CPU quota, which polling uses up. In these cases polling stops.
#define _GNU_SOURCE
#include "spinning.h"

#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>

static const uint64_t
    // Daemons on the same host return the processor sooner than this; CPU-bound programs do not.
    long_absence = 2000 * 1000,
    most_lost = 10 * 1000 * 1000,
    shortest_rest = 50 * 1000 * 1000,
    longest_rest = 2000ull * 1000 * 1000;
// A wait polls unless so many more waits after the same history were long than short. One in `probe_interval` polls
// anyway, because a wait that sleeps also takes the time to wake up.
static const uint8_t misses_to_doubt = 4, most_misses = 7, probe_interval = 16;

int nacre_spinning_is_due(nacre_spinning *self, uint64_t now) {
    if (now < self->asleep_until) return 0;
    if (self->misses[self->history] < misses_to_doubt) return 1;
    self->skipped = (self->skipped + 1) % probe_interval;
    return self->skipped == 0;
}

int nacre_spinning_was_away(nacre_spinning *self, uint64_t nanoseconds, uint64_t now) {
    if (nanoseconds < long_absence) return 1;
    uint64_t forgiven = (now - self->lost_as_of) / 8;
    self->lost = (self->lost > forgiven ? self->lost - forgiven : 0) + nanoseconds;
    self->lost_as_of = now;
    if (self->lost < most_lost) return 1;
    self->lost = 0;
    // The last pause ended recently and did not help, so the next one is longer.
    uint64_t rest = self->rest && now < self->asleep_until + self->rest ? self->rest * 2 : shortest_rest;
    self->rest = rest < longest_rest ? rest : longest_rest;
    self->asleep_until = now + self->rest;
    return 0;
}

void nacre_spinning_ended(nacre_spinning *self, int was_short) {
    uint8_t *misses = &self->misses[self->history];
    if (was_short ? *misses > 0 : *misses < most_misses) *misses += was_short ? -1 : 1;
    self->history = (self->history * 2 + (was_short != 0)) % sizeof self->misses;
}

static __thread nacre_spinning spinning;
static __thread uint64_t look_nanoseconds, waits_that_looked, looked_in_vain;
// When the current wait began, if it has not polled; otherwise 0.
static __thread uint64_t unpolled_since;

void nacre_look_before_sleeping(uint32_t microseconds) { look_nanoseconds = (uint64_t)microseconds * 1000; }

uint64_t nacre_waits_that_looked(void) { return waits_that_looked; }

static uint64_t read_clock(clockid_t clock) {
    struct timespec time;
    clock_gettime(clock, &time);
    return (uint64_t)time.tv_sec * 1000000000 + (uint64_t)time.tv_nsec;
}

static uint64_t now(void) { return read_clock(CLOCK_MONOTONIC); }

uint64_t nacre_busy_nanoseconds(void) {
    // Other threads may have had the processor for part of the time in which this thread polled.
    static __thread uint64_t last;
    uint64_t used = read_clock(CLOCK_THREAD_CPUTIME_ID);
    uint64_t busy = used > looked_in_vain ? used - looked_in_vain : 0;
    if (busy > last) last = busy;
    return last;
}

// SwiftNIO spends thousands of instructions on each event. Most events are bytes on a socket, and their readers need
// nothing from the event loop. So these bytes are read here, before the event loop gets the event.

// The reader of a descriptor.
struct lane {
    nacre_readable ready;
    void *context;
};
static __thread struct lane *lanes;
static __thread int lane_room;

void nacre_when_readable(int descriptor, nacre_readable ready, void *context) {
    if (descriptor < 0) return;
    if (descriptor >= lane_room) {
        int room = (descriptor + 64) / 64 * 64;
        struct lane *more = realloc(lanes, (size_t)room * sizeof *more);
        // If the allocation fails, the event loop does the reading.
        if (!more) return;
        memset(more + lane_room, 0, (size_t)(room - lane_room) * sizeof *more);
        lanes = more;
        lane_room = room;
    }
    lanes[descriptor] = (struct lane){ready, context};
}

void nacre_stop_reading(int descriptor, void *context) {
    if (descriptor >= 0 && descriptor < lane_room && lanes[descriptor].context == context) lanes[descriptor] = (struct lane){0};
}

// Calls to make when everything that has arrived was read.
static __thread struct {
    void (*body)(void *);
    void *context;
} after[256];
static __thread int after_count, is_reading;

int nacre_after_reading(void (*body)(void *), void *context) {
    if (!is_reading || after_count == sizeof after / sizeof *after) return 0;
    after[after_count].body = body;
    after[after_count++].context = context;
    return 1;
}

// SwiftNIO asserts that it still wants the first event of a batch, but a reader may have paused another connection. So
// a dummy event without a descriptor comes first. If the last event has to be dropped for it, epoll reports it again.
static int begin_with_blank(struct epoll_event *events, int count, int limit) {
    if (count == limit) count--;
    memmove(events + 1, events, (size_t)count * sizeof *events);
    events[0] = (struct epoll_event){.data.u64 = INT32_MAX};
    return count + 1;
}

// Lets the registered readers read what has arrived on their descriptors. Returns how many events are left for the
// event loop.
static int take_direct(struct epoll_event *events, int ready, int limit) {
    // Errors are left to the event loop too.
    if (lane_room == 0 || ready <= 0) return ready;
    int left = 0, has_read = 0;
    is_reading = 1;
    for (int n = 0; n < ready; n++) {
        // SwiftNIO keeps the descriptor in the lower half.
        int descriptor = (int)(uint32_t)events[n].data.u64;
        if (events[n].events == EPOLLIN && descriptor >= 0 && descriptor < lane_room && lanes[descriptor].ready) {
            has_read = 1;
            if (lanes[descriptor].ready(lanes[descriptor].context)) continue;
        }
        events[left++] = events[n];
    }
    for (int n = 0; n < after_count; n++) after[n].body(after[n].context);
    after_count = 0;
    is_reading = 0;
    return has_read && left > 0 ? begin_with_blank(events, left, limit) : left;
}

// Polls for events for a while, unless other threads need the processor or the wait will probably be long.
static int look(int descriptor, struct epoll_event *events, int limit) {
    uint64_t start = now(), before = start, end = before + look_nanoseconds;
    unpolled_since = nacre_spinning_is_due(&spinning, start) ? 0 : start;
    if (unpolled_since) return 0;
    waits_that_looked++;
    for (;;) {
        int ready = epoll_pwait(descriptor, events, limit, 0, NULL);
        if (ready != 0) {
            looked_in_vain += before - start;
            nacre_spinning_ended(&spinning, 1);
            return ready;
        }
        if (before >= end) break;
        sched_yield();
        uint64_t after = now();
        if (!nacre_spinning_was_away(&spinning, after - before, after)) break;
        before = after;
    }
    looked_in_vain += before - start;
    nacre_spinning_ended(&spinning, 0);
    return 0;
}

// After this many rounds of reading, the event loop can run its own tasks.
static const int most_rounds = 8;
// A reader has given the event loop a task that must not wait until polling ends.
static __thread int has_task;

void nacre_event_loop_has_task(void) { has_task = 1; }

// The last call polled without success before it returned to the event loop, so the next one need not poll again.
static __thread int has_looked;

int nacre_epoll_wait(int descriptor, struct epoll_event *events, int limit, int timeout) {
    if (timeout >= 0) return take_direct(events, epoll_pwait(descriptor, events, limit, timeout, NULL), limit);
    has_task = 0;
    for (int rounds = 0;;) {
        if (has_task) return 0;
        int ready = look_nanoseconds > 0 && !has_looked ? look(descriptor, events, limit) : 0;
        has_looked = 0;
        if (ready == 0) {
            // The readers may have given tasks to the event loop.
            if (rounds > 0) {
                has_looked = 1;
                return 0;
            }
            ready = epoll_pwait(descriptor, events, limit, -1, NULL);
            if (unpolled_since) nacre_spinning_ended(&spinning, now() - unpolled_since < look_nanoseconds);
            unpolled_since = 0;
        }
        if (ready < 0) return ready;
        ready = take_direct(events, ready, limit);
        if (ready > 0 || ++rounds == most_rounds) return ready;
    }
}
