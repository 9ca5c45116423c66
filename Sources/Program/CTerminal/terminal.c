#define _GNU_SOURCE
#include "terminal.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

static int spawn(char *const arguments[], char *const environment[], int input, int terminal, pid_t *process) {
    char device[64];
    if (unlockpt(terminal) != 0 || ptsname_r(terminal, device, sizeof device) != 0) return errno;

    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO);
    // The first terminal that the leader of a session opens becomes its controlling terminal.
    posix_spawn_file_actions_addopen(&actions, STDOUT_FILENO, device, O_RDWR, 0);
    posix_spawn_file_actions_adddup2(&actions, STDOUT_FILENO, STDERR_FILENO);
    posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);

    posix_spawnattr_t attributes;
    posix_spawnattr_init(&attributes);
    sigset_t signals;
    sigemptyset(&signals);
    posix_spawnattr_setsigmask(&attributes, &signals);
    sigfillset(&signals);
    posix_spawnattr_setsigdefault(&attributes, &signals);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);

    // This path still works after an upgrade has replaced the program's file.
    int failure = posix_spawn(process, "/proc/self/exe", &actions, &attributes, arguments, environment);
    posix_spawnattr_destroy(&attributes);
    posix_spawn_file_actions_destroy(&actions);
    return failure;
}

int nacre_spawn_on_terminal(
    char *const arguments[], char *const environment[], const char *input, pid_t *process, int *terminal) {
    int file = memfd_create("input", MFD_CLOEXEC);
    if (file < 0) return errno;
    int is_filled = fchmod(file, 0600) == 0 && dprintf(file, "%s", input) >= 0 && lseek(file, 0, SEEK_SET) == 0;
    *terminal = is_filled ? posix_openpt(O_RDWR | O_NOCTTY | O_CLOEXEC) : -1;
    int failure = *terminal < 0 ? errno : spawn(arguments, environment, file, *terminal, process);
    if (failure != 0 && *terminal >= 0) close(*terminal);
    close(file);
    return failure;
}
