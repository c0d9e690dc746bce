// The clocks of the machines, and the one source of randomness.

#include "kernel.h"

#include <fcntl.h>
#include <sys/random.h>

// What the monotonic clocks and the calendar show at the start.
#define UPTIME (1000 * SECOND)
#define DATE (1800000000 * SECOND)
// Time that each reading of a clock takes. So no two readings are equal, and a busy loop sees its deadline.
#define READING_TIME 1000
#define MILLION 1000000

int64_t now;
static uint64_t random_state;

// This is SplitMix64.
uint64_t next_random(void) {
  uint64_t mixed = random_state += 0x9e3779b97f4a7c15;
  mixed = (mixed ^ (mixed >> 30)) * 0xbf58476d1ce4e5b9;
  mixed = (mixed ^ (mixed >> 27)) * 0x94d049bb133111eb;
  return mixed ^ (mixed >> 31);
}

ssize_t fill_random(void *buffer, size_t length) {
  for (size_t i = 0; i < length; i++) ((uint8_t *)buffer)[i] = (uint8_t)next_random();
  return (ssize_t)length;
}

ssize_t getrandom(void *buffer, size_t length, unsigned) { return fill_random(buffer, length); }

static int64_t rate(void) { return MILLION + machines[own_machine].drift; }

// Converts a duration on the caller's clock to true time. It rounds up, so that no timer is early.
static int64_t true_duration(int64_t time) { return (int64_t)((__int128)time * MILLION / rate()) + 1; }

int64_t after(int64_t delay) { return now + true_duration(delay); }

int64_t when_clock_shows(int64_t time) { return true_duration(time - UPTIME); }

static int read_clock(clockid_t clock, struct timespec *result) {
  now += READING_TIME;

  // The calendars are synchronized, because a standby whose date is off answers no reads.
  bool is_calendar = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE;
  int64_t time = is_calendar ? DATE + now : UPTIME + (int64_t)((__int128)now * rate() / MILLION);
  *result = (struct timespec){.tv_sec = time / SECOND, .tv_nsec = time % SECOND};
  return 0;
}

// The crate rustix reads clocks without the C library. Both call the vDSO, so its function gets a jump to ours.
static void redirect_clocks(void) {
  void *vdso = dlopen("linux-vdso.so.1", RTLD_LAZY | RTLD_NOLOAD);
  void *function = vdso ? dlsym(vdso, "__vdso_clock_gettime") : NULL;

  // movabs rax, read_clock; jmp rax
  struct __attribute__((packed)) {
    uint8_t load[2];
    void *target;
    uint8_t jump[2];
  } code = {{0x48, 0xb8}, read_clock, {0xff, 0xe0}};

  int memory = REAL(open64)("/proc/self/mem", O_WRONLY);
  if (!function || REAL(pwrite64)(memory, &code, sizeof code, (off_t)function) != sizeof code) {
    fail("cannot replace the clock in the vDSO of this process");
  }
  REAL(close)(memory);
}

__attribute__((constructor)) static void begin(void) {
  const char *seed = getenv("SIMULATION_SEED");
  if (!seed) fail("SIMULATION_SEED is not set");

  random_state = ~strtoull(seed, NULL, 10);
  redirect_clocks();
}
