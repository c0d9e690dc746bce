// A scheduler that lets one thread run until it waits, and then picks the next one at random.
//
// The locks, channels and timers of Rust and tokio all end in a futex, which they call through `syscall`.

#include "kernel.h"

#include <linux/futex.h>
#include <pthread.h>
#include <sched.h>
#include <stdarg.h>
#include <sys/syscall.h>

// Time that a thread loses when it yields, so that a loop of yields lets the timers of others expire.
#define YIELD_TIME 20000

struct thread {
  struct thread *next;
  pthread_t id;
  void *(*function)(void *);
  void *argument;
  int machine;
  // A thread can run if it is woken, or if its deadline has come.
  const void *address;
  int64_t deadline;
  bool is_woken;
  // A real futex, which is 1 when the turn of the thread begins.
  int turn;
};

struct machine machines[MACHINES_MAX];
__thread int own_machine;

static struct thread first;
// The threads that have neither ended nor been killed.
static struct thread *threads = &first;
static __thread struct thread *self;
// The destructor of this key is the last code of a thread.
static pthread_key_t last_words;

static void await_turn(void) {
  while (!__atomic_exchange_n(&self->turn, 0, __ATOMIC_SEQ_CST)) {
    REAL(syscall)(SYS_futex, &self->turn, FUTEX_WAIT_PRIVATE, 0, NULL);
  }
}

static void give_turn(struct thread *thread) {
  __typeof__(syscall) *real = REAL(syscall);
  __atomic_store_n(&thread->turn, 1, __ATOMIC_SEQ_CST);
  real(SYS_futex, &thread->turn, FUTEX_WAKE_PRIVATE, 1);
}

// Returns a thread that can run. If there is none, the time jumps to the next deadline.
static struct thread *pick(void) {
  for (;;) {
    struct thread *picked = NULL;
    int64_t earliest = NEVER;
    uint64_t count = 0;

    for (struct thread *it = threads; it; it = it->next) {
      if (machines[it->machine].is_paused) continue;
      if (it->is_woken || it->deadline <= now) {
        if (next_random() % ++count == 0) picked = it;
      } else if (it->deadline < earliest) {
        earliest = it->deadline;
      }
    }

    if (picked) return picked;
    if (earliest == NEVER) fail("all threads wait without a timeout");
    now = earliest;
  }
}

bool wait_for(const void *address, int64_t deadline) {
  self->address = address;
  self->deadline = deadline;
  self->is_woken = false;

  struct thread *next = pick();
  if (next != self) {
    give_turn(next);
    await_turn();
  }

  self->address = NULL;
  return self->is_woken;
}

static long wake(const void *address, int most) {
  long count = 0;
  for (struct thread *it = threads; it && count < most; it = it->next) {
    if (it->address == address && !it->is_woken) {
      it->is_woken = true;
      count++;
    }
  }
  return count;
}

static void forget(struct thread *thread) {
  struct thread **link = &threads;
  while (*link != thread) link = &(*link)->next;
  *link = thread->next;
}

void enter_machine(int machine) { own_machine = self->machine = machine; }

// A killed thread never gets another turn, so it runs no destructor either.
void kill_threads(int machine) {
  for (struct thread *it = threads; it; it = it->next) {
    if (it->machine == machine) forget(it);
  }
}

// Ends the last turn of a thread. Other destructors may wait for locks, so this one lets them go first.
static void end_thread(void *rounds) {
  if ((intptr_t)rounds > 1) {
    pthread_setspecific(last_words, (void *)((intptr_t)rounds - 1));
    return;
  }

  forget(self);
  wake(self, 1);
  give_turn(pick());
}

static void *run_thread(void *thread) {
  self = thread;
  await_turn();

  own_machine = self->machine;
  pthread_setspecific(last_words, (void *)4);
  return self->function(self->argument);
}

__attribute__((constructor)) static void adopt_first_thread(void) {
  self = &first;
  pthread_key_create(&last_words, end_thread);
}

int pthread_create(pthread_t *id, const pthread_attr_t *attributes, void *(*function)(void *), void *argument) {
  struct thread *thread = malloc(sizeof *thread);
  if (!thread) fail("out of memory");
  *thread = (struct thread){.function = function, .argument = argument, .machine = own_machine, .is_woken = true};

  if (REAL(pthread_create)(id, attributes, run_thread, thread)) fail("cannot create a thread");
  thread->id = *id;
  thread->next = threads;
  threads = thread;
  return 0;
}

int pthread_join(pthread_t id, void **result) {
  for (struct thread *it = threads; it; it = it->next) {
    if (pthread_equal(it->id, id)) {
      wait_for(it, NEVER);
      break;
    }
  }
  return REAL(pthread_join)(id, result);
}

static int64_t nanoseconds(const struct timespec *time) {
  return time->tv_sec < NEVER / SECOND / 4 ? time->tv_sec * SECOND + time->tv_nsec : NEVER / 4;
}

static long futex(const int *address, int operation, int value, const struct timespec *timeout) {
  int command = operation & FUTEX_CMD_MASK;
  if (command == FUTEX_WAKE) return wake(address, value);
  if (command != FUTEX_WAIT && command != FUTEX_WAIT_BITSET) fail("an unknown futex operation");

  int64_t deadline = NEVER;
  if (timeout) deadline = (command == FUTEX_WAIT ? after : when_clock_shows)(nanoseconds(timeout));

  bool has_value = *address == value;
  if (has_value && wait_for(address, deadline)) return 0;
  errno = has_value ? ETIMEDOUT : EAGAIN;
  return -1;
}

long syscall(long number, ...) {
  long a[6];
  va_list arguments;
  va_start(arguments, number);
  for (int i = 0; i < 6; i++) a[i] = va_arg(arguments, long);
  va_end(arguments);

  if (number == SYS_futex) return futex((int *)a[0], (int)a[1], (int)a[2], (struct timespec *)a[3]);
  if (number == SYS_getrandom) return fill_random((void *)a[0], a[1]);
  return REAL(syscall)(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}

int sched_yield(void) {
  wait_for(NULL, after(YIELD_TIME));
  return 0;
}

int nanosleep(const struct timespec *time, struct timespec *) {
  wait_for(NULL, after(nanoseconds(time)));
  return 0;
}

int clock_nanosleep(clockid_t, int flags, const struct timespec *time, struct timespec *) {
  wait_for(NULL, (flags & TIMER_ABSTIME ? when_clock_shows : after)(nanoseconds(time)));
  return 0;
}
