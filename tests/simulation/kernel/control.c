// The file /simulation, through which safe Rust reaches this library. `src/kernel.rs` is the other side.
//
// A write is a command: a word, a machine and a number. A read returns the true time and the caller's machine.

#include "kernel.h"

#include <fcntl.h>
#include <stdarg.h>

static int control = -1;

void fail(const char *why) {
  fprintf(stderr, "the simulation has failed at %.6f s: %s\n", (double)now / SECOND, why);
  _exit(1);
}

static void run_command(const void *data, size_t length) {
  char line[64] = {0};
  char word[16];
  int machine;
  long long number;
  memcpy(line, data, length < sizeof line ? length : sizeof line - 1);
  if (sscanf(line, "%15s %d %lld", word, &machine, &number) != 3 || machine < 0 || machine >= MACHINES_MAX) {
    fail("a malformed command");
  }

  if (!strcmp(word, "enter")) {
    enter_machine(machine);
  } else if (!strcmp(word, "pause")) {
    machines[machine].is_paused = number;
  } else if (!strcmp(word, "drift")) {
    machines[machine].drift = number;
  } else if (!strcmp(word, "sync-time")) {
    machines[machine].sync_time = number;
  } else if (!strcmp(word, "hang-sync")) {
    machines[machine].syncs_until_hang = number;
  } else if (!strcmp(word, "kill")) {
    kill_threads(machine);
    close_files(machine);
    machines[machine].is_paused = false;
    machines[machine].syncs_until_hang = 0;
  } else if (!strcmp(word, "cut-power")) {
    cut_power(machine);
    machines[machine].syncs_until_hang = 0;
  } else {
    fail("an unknown command");
  }
}

int open64(const char *path, int flags, ...) {
  va_list arguments;
  va_start(arguments, flags);
  mode_t mode = flags & O_CREAT ? va_arg(arguments, mode_t) : 0;
  va_end(arguments);

  if (!strcmp(path, "/simulation")) return control = REAL(open64)("/dev/null", O_RDWR | O_CLOEXEC);

  bool is_new = flags & O_CREAT && access(path, F_OK);
  int descriptor = REAL(open64)(path, flags, mode);
  if (descriptor >= 0 && own_machine) track_file(descriptor, path, is_new);
  return descriptor;
}

ssize_t write(int descriptor, const void *data, size_t length) {
  if (descriptor == control) {
    run_command(data, length);
    return (ssize_t)length;
  }

  if (descriptor > STDERR_FILENO) remember_write(descriptor, data, length, lseek(descriptor, 0, SEEK_CUR));
  return REAL(write)(descriptor, data, length);
}

ssize_t read(int descriptor, void *buffer, size_t length) {
  // Each reading takes a nanosecond, so that the events of a history have a strict order.
  if (descriptor == control && length == 2 * sizeof(int64_t)) {
    memcpy(buffer, (int64_t[]){++now, own_machine}, length);
    return (ssize_t)length;
  }
  return REAL(read)(descriptor, buffer, length);
}
