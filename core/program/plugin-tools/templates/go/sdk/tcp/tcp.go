// Package tcp provides connections on which an abandoned write cannot arrive later. It is separate,
// so that a plugin without a network service does not link the package net.
package tcp

import (
	"context"
	"errors"
	"net"
	"runtime"
	"syscall"
)

const (
	// resendMillisecondsMax limits how long the kernel resends data. The server's write gate allows
	// 5 seconds.
	resendMillisecondsMax = 4000
	// tcpUserTimeout is Linux's socket option TCP_USER_TIMEOUT, which the package syscall lacks.
	tcpUserTimeout = 18
)

// Dial opens a TCP connection that discards its unsent data when it is closed. After an ordinary
// close, the kernel resends a write for minutes, and that write can replace a newer value.
//
// Use the connection through [Exchange], or make Dial the dialer of your client library. That
// library must close the connection of a request whose context ends.
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := net.Dialer{Control: func(_, _ string, socket syscall.RawConn) error {
		var optionErr error
		err := socket.Control(func(fd uintptr) { optionErr = setOptions(int(fd)) })
		return errors.Join(err, optionErr)
	}}
	return dialer.DialContext(ctx, network, address)
}

// setOptions runs before the first write, so the options also hold if the server is killed or frozen.
func setOptions(fd int) error {
	if runtime.GOOS == "linux" {
		if err := syscall.SetsockoptInt(fd, syscall.IPPROTO_TCP, tcpUserTimeout, resendMillisecondsMax); err != nil {
			return err
		}
	}
	return syscall.SetsockoptLinger(fd, syscall.SOL_SOCKET, syscall.SO_LINGER, &syscall.Linger{Onoff: 1, Linger: 0})
}

// Exchange runs request, which sends a request on a connection from [Dial] and reads the complete
// reply. Nothing is sent after the deadline of ctx. If ctx ends or request fails, Exchange resets
// the connection and returns an error. Otherwise, the next call can reuse the connection.
//
// With TLS, pass the connection from Dial, and use the tls.Conn only inside request.
func Exchange(ctx context.Context, connection net.Conn, request func() error) error {
	stop := context.AfterFunc(ctx, func() { _ = connection.Close() })

	deadline, _ := ctx.Deadline()
	err := errors.Join(ctx.Err(), connection.SetDeadline(deadline))
	if err == nil {
		err = request()
	}

	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		_ = connection.Close()
	}
	return err
}
