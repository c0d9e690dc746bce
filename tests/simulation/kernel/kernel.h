// A library that is preloaded into a test process, and replaces the parts of Linux that differ between two runs.
//
// threads.c   lets one thread run at a time, and skips the time in which all of them wait
// clock.c     gives each machine its clock, and all machines seeded randomness
// disk.c      delays syncs, and undoes unsynced writes after a power cut
// control.c   takes the commands of the test
//
// No data needs a lock, because a thread runs only in its turn.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define MACHINES_MAX 16
#define SECOND 1000000000LL
#define NEVER INT64_MAX

// Calls the function of the C library that this library replaces.
#define REAL(name)                                    \
  ({                                                  \
    static __typeof__(name) *found;                   \
    found ?: (found = dlsym(RTLD_NEXT, #name));       \
  })

// The threads of machine 0 run the test itself.
struct machine {
  bool is_paused;
  // How much faster than the true time its clock runs, in millionths.
  int64_t drift;
  int64_t sync_time;
  // Counts down with each sync. The one that reaches 0 never ends.
  int64_t syncs_until_hang;
};

extern struct machine machines[MACHINES_MAX];
// The machine of the calling thread. A new thread inherits it.
extern __thread int own_machine;
// The true time since the start, in nanoseconds.
extern int64_t now;

_Noreturn void fail(const char *why);

uint64_t next_random(void);
ssize_t fill_random(void *buffer, size_t length);
// Returns the true time at which the caller's monotonic clock has advanced by `delay`, or shows `time`.
int64_t after(int64_t delay);
int64_t when_clock_shows(int64_t time);

// Lets other threads run until the true time `deadline`, or until a futex at `address` is woken.
bool wait_for(const void *address, int64_t deadline);
void enter_machine(int machine);
void kill_threads(int machine);

void track_file(int descriptor, const char *path, bool is_new);
void remember_write(int descriptor, const void *data, size_t length, off_t offset);
void close_files(int machine);
void cut_power(int machine);
