// Replaces functions of the C library and of Dispatch, so that unchanged programs run on a simulated system. A program that
// links this module gets these functions for all its threads. So only the simulator may depend on it.
#pragma once

#include <sys/epoll.h>

/// Descriptors from this number on are simulated.
enum { first_simulated_descriptor = 1024 };

/// The arguments are those of the function with that name, unless they are given here.
typedef enum __attribute__((enum_extensibility(closed))) {
    call_socket,
    call_bind,
    call_listen,
    call_accept,
    call_connect,
    call_getsockname,
    call_getpeername,
    call_getsockopt,
    call_setsockopt,
    call_close,
    call_read,
    call_writev,
    call_fcntl,
    call_ioctl,
    call_poll,
    call_epoll_create,
    call_epoll_ctl,
    call_epoll_wait,
    call_eventfd,
    call_timerfd_create,
    call_timerfd_settime,
    call_open,
    call_getpid,
    call_gethostname,
    call_kill,
    /// A clock's id. Returns nanoseconds.
    call_clock,
    /// Memory and its size.
    call_random,
    /// A thread that has just been created and waits for `resume_thread`.
    call_start_thread,
    /// Work for `run_work`.
    call_dispatch,
} system_call;

/// Returns the result, or the negative errno.
typedef long (*system_call_handler)(system_call call, long a, long b, long c, long d, long e);

/// From now on, all randomness comes from the handler, also that of OpenSSL.
void simulate_system_calls(system_call_handler handler);

/// The handler gets the other calls only while this is set. One thread runs at a time, so all threads share it.
void set_in_simulated_process(int is_inside);

/// Lets a thread run, and waits until it is suspended or has ended. Returns 0 if it has ended.
int resume_thread(void *thread);

/// Lets the thread continue that has resumed the calling one, and waits for the next `resume_thread`.
void suspend_thread(void);

/// Runs work that was given to Dispatch. Returns 0 if it still waits for its group.
int run_work(void *work);

/// Keeps all threads on the present processor, where they take turns much faster.
void stay_on_processor(void);

/// The calling process and its children run only when a processor would be idle otherwise.
void use_idle_priority(void);
