// A program that links this module gets Nacre's `epoll_wait` for all its threads. So no library may depend on it.
#pragma once

#include <sys/epoll.h>
