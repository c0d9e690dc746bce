/* TCP connections on which an abandoned write cannot arrive later.
 *
 * After an ordinary close, the kernel resends unacknowledged data for minutes. Such a write can replace a newer value.
 * So a call owns its connection, and returns it to a pool only after the complete reply. After any error, close the
 * socket at once, which resets it. Never send the request again from another thread.
 *
 * If a client library opens the sockets, pass each to connection_set_options, and turn off the library's offline queue and
 * retries. Each function returns -1 and sets errno if it fails. ETIMEDOUT means that the deadline or the resend time
 * has passed. Define _POSIX_C_SOURCE as 200809L before you include this file. */
#ifndef CONNECTION_H
#define CONNECTION_H
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "strongroom_plugin.h"

/* Time for which the kernel resends data. The server's write gate allows 5 seconds. */
enum { CONNECTION_RESEND_MS_MAX = 4000 };

/* Makes a socket discard its unsent data when it is closed. Call this before the first write, so that it also holds if
 * the server is killed. The limit on resending also holds while the server is frozen. */
static inline int connection_set_options(int fd) {
#ifdef __linux__
  unsigned resend_ms = CONNECTION_RESEND_MS_MAX;
  if (setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &resend_ms, sizeof resend_ms)) return -1;
#endif

  struct linger reset = { .l_onoff = 1, .l_linger = 0 };
  return setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
}

/* Waits until a socket is ready for `event`. Fails once the deadline of the call has passed, even if it is ready. */
static inline int connection_wait(const sr_host *host, const sr_call *call, int fd, short event) {
  struct pollfd watched = { .fd = fd, .events = event };

  for (int ready = 0;;) {
    uint64_t now = host->now_ns(host->ctx);
    if (now >= call->deadline_ns) {
      errno = ETIMEDOUT;
      return -1;
    }
    if (ready > 0) return 0;

    uint64_t left_ms = (call->deadline_ns - now) / 1000000 + 1;
    ready = poll(&watched, 1, left_ms < 1000 ? (int)left_ms : 1000);
    if (ready < 0 && errno != EINTR) return -1;
  }
}

/* Connects a new socket. Returns 0, or the number of the error. */
static inline int connection_start(const sr_host *host, const sr_call *call, int fd, const struct sockaddr *address,
                                   socklen_t address_len) {
  int on = 1;
  if (fcntl(fd, F_SETFD, FD_CLOEXEC) || fcntl(fd, F_SETFL, O_NONBLOCK)) return errno;
  if (setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) || connection_set_options(fd)) return errno;

  if (connect(fd, address, address_len) && errno != EINPROGRESS) return errno;
  if (connection_wait(host, call, fd, POLLOUT)) return errno;

  int error = 0;
  socklen_t error_len = sizeof error;
  return getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &error_len) ? errno : error;
}

/* Opens a connection, and returns its socket. */
static inline int connection_open(const sr_host *host, const sr_call *call, const struct sockaddr *address,
                                  socklen_t address_len) {
  int fd = socket(address->sa_family, SOCK_STREAM, 0);
  if (fd < 0) return -1;

  int error = connection_start(host, call, fd, address, address_len);
  if (!error) return fd;

  close(fd);
  errno = error;
  return -1;
}

/* Sends all bytes, but none after the deadline. If this fails for a write, answer with SR_MAYBE_APPLIED. */
static inline int connection_send(const sr_host *host, const sr_call *call, int fd, const void *bytes, size_t len) {
  for (size_t done = 0; done < len;) {
    if (connection_wait(host, call, fd, POLLOUT)) return -1;

    ssize_t sent = send(fd, (const char *)bytes + done, len - done, MSG_NOSIGNAL);
    if (sent < 0 && errno != EAGAIN && errno != EINTR) return -1;
    if (sent > 0) done += (size_t)sent;
  }
  return 0;
}

/* Receives up to `len` bytes, and returns their number. Returns 0 if the service has closed the connection. */
static inline ssize_t connection_receive(const sr_host *host, const sr_call *call, int fd, void *bytes, size_t len) {
  for (;;) {
    if (connection_wait(host, call, fd, POLLIN)) return -1;

    ssize_t received = recv(fd, bytes, len, 0);
    if (received >= 0 || (errno != EAGAIN && errno != EINTR)) return received;
  }
}

#endif
