// This file extends the project of a storage, with lock.go, for tests of the SDK and of the Go
// runtime inside a server. The setting "probe" selects what the function open does.

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"strongroom"
)

// Go runs the functions init in the order of the file names, so this one replaces that of main.go.
func init() { strongroom.Register(openProbe) }

// Variables keep the compiler from finding the faults.
var (
	nowhere *int
	zero    int
	sink    int
)

// This file exists once the second runtime has loaded.
var secondVersionMarker = os.Getenv("HOME") + "/second-version"

var failures = map[string]error{
	"plain":    errors.New("no luck"),
	"wrapped":  fmt.Errorf("login: %w", strongroom.Errorf(strongroom.Unauthenticated, "no luck")),
	"network":  fmt.Errorf("connect: %w", syscall.ECONNREFUSED),
	"cut":      io.ErrUnexpectedEOF,
	"deadline": context.DeadlineExceeded,
	"zero":     strongroom.Errorf(0, "no luck"),
}

func openProbe(_ context.Context, settings *strongroom.Settings) (strongroom.Opened, error) {
	probe, _ := settings.Take("probe")
	switch probe {
	case "nil":
		sink = *nowhere
	case "panic":
		panic("hunter2")
	case "signals":
		signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE, syscall.SIGTERM)
	case "version 2":
		if err := os.WriteFile(secondVersionMarker, nil, 0o600); err != nil {
			return strongroom.Opened{}, err
		}
	case "log":
		slog.With("a", 1).WithGroup("g").Warn("a line", "b", "two words")
	}
	opened := strongroom.Opened{Storage: shared, Lock: newLocks(), Seal: faultySeal{probe}}
	opened.Close = func() error {
		log.Print("closed ", probe)
		if count := delayed.Load(); count > 0 && count == cancelled.Load() {
			log.Print("all delayed calls were cancelled")
		}
		return nil
	}
	if err := failures[probe]; err != nil {
		return opened, err
	}
	return opened, settings.Finish()
}

// shared is the storage of all instances, like the service of a real storage.
var shared = &delayingStorage{newStorage()}

// delayingStorage checks the deadlines and the cancellation of calls.
type delayingStorage struct {
	*storage
}

// The numbers of calls that Get has delayed, and of those that a cancellation has ended.
var delayed, cancelled atomic.Int64

// Get delays the calls that the case A03 cancels.
func (s *delayingStorage) Get(ctx context.Context, key string) (*strongroom.Entry, error) {
	if deadline, _ := ctx.Deadline(); time.Until(deadline) > time.Hour || deadline.IsZero() {
		return nil, errors.New("the context lacks the deadline of the call")
	}
	if strings.Contains(key, "/cancelled/") {
		delayed.Add(1)
		if <-ctx.Done(); ctx.Err() == context.Canceled {
			cancelled.Add(1)
		}
	}
	return s.storage.Get(ctx, key)
}

// faultySeal encrypts nothing. With the name "version 1", Wrap uses each signal of the Go runtime.
type faultySeal struct {
	name string
}

func (faultySeal) Status(context.Context) (strongroom.SealStatus, error) {
	return strongroom.SealStatus{Healthy: true, KeyID: "none"}, nil
}

func (s faultySeal) trySignals() {
	if s.name == "version 1" {
		useSignals()
		// Other goroutines run on threads of the runtime, which have other signal stacks.
		done := make(chan bool)
		go func() { useSignals(); done <- true }()
		<-done
		log.Print("signals work in ", s.name)
		strongroom.Count("wraps", 1, strongroom.Label{Name: "seal", Value: s.name})
	}
}

func (s faultySeal) Wrap(_ context.Context, plaintext, _ []byte) (strongroom.Blob, error) {
	s.trySignals()
	return strongroom.Blob{Ciphertext: slices.Concat([]byte{1}, plaintext), KeyID: "none"}, nil
}

func (s faultySeal) Unwrap(_ context.Context, blob strongroom.Blob, _ []byte) ([]byte, error) {
	s.trySignals()
	return blob.Ciphertext[1:], nil
}

func useSignals() {
	recovered(func() { sink = *nowhere })
	recovered(func() { sink = 1 / zero })
	// A health check may call the seal while the second runtime loads, which can lose a SIGURG.
	if _, err := os.Stat(secondVersionMarker); err != nil {
		return
	}
	// The collector must interrupt the loop with SIGURG, or the loop never ends.
	var started, collected atomic.Bool
	go func() {
		for !started.Load() {
			runtime.Gosched()
		}
		debug.FreeOSMemory()
		collected.Store(true)
	}()
	for started.Store(true); !collected.Load(); {
	}
}

func recovered(fault func()) {
	defer func() { _ = recover().(runtime.Error) }()
	fault()
}
