// Threads and Dispatch. The threads of simulated processes are real, but only one runs at a time.
#include "internal.h"

#include <pthread.h>
#include <semaphore.h>
#include <stdint.h>
#include <stdlib.h>

struct thread {
    pthread_t handle;
    void *(*body)(void *);
    void *argument;
    sem_t resumed, suspended;
    int has_ended;
};

static __thread struct thread *own;

static void wait_for(sem_t *semaphore) {
    while (sem_wait(semaphore) != 0) {}
}

static void *run_thread(void *thread) {
    own = thread;
    wait_for(&own->resumed);
    own->body(own->argument);
    own->has_ended = 1;
    sem_post(&own->suspended);
    return NULL;
}

// `CCrash` replaces this function too, so the linker wraps it.
__typeof__(pthread_create) __real_pthread_create;

int __wrap_pthread_create(pthread_t *handle, const pthread_attr_t *attributes, void *(*body)(void *), void *argument) {
    if (!is_in_simulated_process) return __real_pthread_create(handle, attributes, body, argument);
    struct thread *thread = malloc(sizeof *thread);
    *thread = (struct thread){.body = body, .argument = argument};
    sem_init(&thread->resumed, 0, 0);
    sem_init(&thread->suspended, 0, 0);
    if (__real_pthread_create(&thread->handle, attributes, run_thread, thread) != 0) abort();
    *handle = thread->handle;
    return SIMULATE(call_start_thread, thread);
}

// `resume_thread` has joined it.
int pthread_join(pthread_t handle, void **result) { return is_in_simulated_process ? 0 : REAL(pthread_join)(handle, result); }

int resume_thread(void *opaque) {
    struct thread *thread = opaque;
    sem_post(&thread->resumed);
    wait_for(&thread->suspended);
    if (!thread->has_ended) return 1;
    // The destructors of its thread-local values must not run beside other code.
    REAL(pthread_join)(thread->handle, NULL);
    free(thread);
    return 0;
}

void suspend_thread(void) {
    sem_post(&own->suspended);
    wait_for(&own->resumed);
}

// SwiftNIO stops an event loop through Dispatch, and commands wait for signals with it.

struct block {
    void *class;
    int flags, reserved;
    void (*invoke)(struct block *);
};

struct work {
    struct block *block;
    void *group;
};

void dispatch_async(void *queue, struct block *block);
void dispatch_group_notify(void *group, void *queue, struct block *block);
void dispatch_resume(void *object);
void dispatch_source_cancel(void *source);
long dispatch_group_wait(void *group, uint64_t deadline);
void dispatch_retain(void *object);
void dispatch_release(void *object);
void *_Block_copy(const void *block);
void _Block_release(const void *block);

static void submit(struct block *block, void *group) {
    struct work *work = malloc(sizeof *work);
    *work = (struct work){REAL(_Block_copy)(block), group};
    if (group) REAL(dispatch_retain)(group);
    SIMULATE(call_dispatch, work);
}

void dispatch_async(void *queue, struct block *block) {
    is_in_simulated_process ? submit(block, NULL) : REAL(dispatch_async)(queue, block);
}

void dispatch_group_notify(void *group, void *queue, struct block *block) {
    is_in_simulated_process ? submit(block, group) : REAL(dispatch_group_notify)(group, queue, block);
}

int run_work(void *opaque) {
    struct work *work = opaque;
    if (work->group) {
        if (REAL(dispatch_group_wait)(work->group, 0) != 0) return 0;
        REAL(dispatch_release)(work->group);
    }
    work->block->invoke(work->block);
    REAL(_Block_release)(work->block);
    free(work);
    return 1;
}

// No signal arrives, so a source stays inactive. Dispatch forbids releasing such a source.
void dispatch_resume(void *object) { is_in_simulated_process ? REAL(dispatch_retain)(object) : REAL(dispatch_resume)(object); }

void dispatch_source_cancel(void *source) {
    if (!is_in_simulated_process) REAL(dispatch_source_cancel)(source);
}
