/* Uses connection.h of the C template on a port of 127.0.0.1 whose service never answers. */
#define _POSIX_C_SOURCE 200809L
#include <assert.h>
#include <signal.h>
#include <stdlib.h>
#include <time.h>

#include "connection.h"

static uint64_t now_ns(void *ctx) {
  (void)ctx;
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

static sr_call call_within(uint64_t ms) { return (sr_call){ .deadline_ns = now_ns(NULL) + ms * 1000000 }; }

int main(int argc, char **argv) {
  assert(argc == 2);
  const sr_host host = { .now_ns = now_ns };
  struct sockaddr_in address = { .sin_family = AF_INET, .sin_port = htons((uint16_t)atoi(argv[1])) };
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);

  sr_call call = call_within(60000);
  int fd = connection_open(&host, &call, (struct sockaddr *)&address, sizeof address);
  assert(fd >= 0);
  assert(connection_send(&host, &call, fd, "in time", 7) == 0);

#ifdef __linux__
  unsigned resend_ms = 0;
  getsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &resend_ms, &(socklen_t){ sizeof resend_ms });
  assert(resend_ms > 0 && resend_ms < 5000);
#endif

  char reply;
  call = call_within(50);
  assert(connection_receive(&host, &call, fd, &reply, 1) == -1 && errno == ETIMEDOUT);
  assert(connection_send(&host, &call, fd, "late", 4) == -1 && errno == ETIMEDOUT);

  raise(SIGKILL);
}
