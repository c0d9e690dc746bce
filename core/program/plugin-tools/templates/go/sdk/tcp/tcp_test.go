package tcp

import (
	"context"
	"errors"
	"io"
	"net"
	"runtime"
	"syscall"
	"testing"
	"time"
)

// connect returns a connection from Dial, and the service's end of it.
func connect(t *testing.T) (client, service net.Conn) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()

	if client, err = Dial(t.Context(), "tcp", listener.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if service, err = listener.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = service.Close() })
	_ = service.SetDeadline(time.Now().Add(time.Minute))
	return client, service
}

func TestACancelledCallResetsItsConnection(t *testing.T) {
	client, service := connect(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	err := Exchange(ctx, client, func() error {
		cancel()
		_, err := client.Read(make([]byte, 1))
		return err
	})

	if !errors.Is(err, context.Canceled) {
		t.Errorf("the call returned %v", err)
	}
	if _, err := io.ReadAll(service); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the service saw %v", err)
	}
}

func TestNothingIsSentAfterTheDeadline(t *testing.T) {
	client, service := connect(t)
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()

	err := Exchange(ctx, client, func() error {
		time.Sleep(100 * time.Millisecond)
		_, err := client.Write([]byte("late"))
		return err
	})

	if timeout := net.Error(nil); !errors.As(err, &timeout) || !timeout.Timeout() {
		t.Errorf("the call returned %v", err)
	}
	if received, err := io.ReadAll(service); len(received) > 0 || !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the service saw %q and %v", received, err)
	}
}

func TestResendingEndsWithinTheLimitOfTheWriteGate(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has TCP_USER_TIMEOUT")
	}
	client, _ := connect(t)
	defer client.Close()

	socket, err := client.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	milliseconds := 0
	_ = socket.Control(func(fd uintptr) {
		milliseconds, err = syscall.GetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpUserTimeout)
	})

	if milliseconds <= 0 || milliseconds >= 5000 {
		t.Errorf("the limit is %d ms: %v", milliseconds, err)
	}
}
