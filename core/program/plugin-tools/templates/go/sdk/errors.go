package strongroom

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"slices"
)

// Kind is the kind of an error. Test for a kind with errors.Is.
type Kind int32

// The server may repeat a call after Unavailable, Timeout and RateLimited.
const (
	InvalidArgument  Kind = iota + 1 // The arguments violate the contract.
	ConfigInvalid                    // A setting is missing, unknown or invalid. Name it.
	Unavailable                      // The service cannot be reached.
	Timeout                          // The deadline has passed.
	Cancelled                        // The server no longer waits.
	Conflict                         // See CheckFailed. When opening: another instance has the data.
	Full                             // The store has no space left, and reads still work.
	TooLarge                         // A key, value, batch or secret exceeds a limit.
	Unauthenticated                  // The service has rejected the credentials.
	PermissionDenied                 // The credentials do not permit the operation.
	RateLimited                      // The service has received too many requests.
	Unsupported                      // The provider lacks the function.
	Corrupt                          // Stored data or a blob cannot be decoded.
	Internal                         // The provider has a bug.
	panicked
)

// Error makes a Kind a valid target of errors.Is.
func (k Kind) Error() string { return fmt.Sprintf("error of kind %d", int32(k)) }

// Errorf returns an error of a kind, and formats it like fmt.Errorf. The message begins in lower
// case, has no full stop, and never contains values of entries, secret settings or key material.
//
// A method may also return any other error. Errors of the context become [Timeout] or [Cancelled],
// errors of the network [Timeout] or [Unavailable], and all others [Internal].
//
// The server must know whether a failed write may have taken effect. It assumes so after
// Unavailable, Timeout, Cancelled, Corrupt and Internal. [MaybeApplied] and [NotApplied] override
// this assumption. If an error wraps several errors, one such kind among them is enough.
func Errorf(kind Kind, format string, arguments ...any) error {
	return &kindError{fmt.Errorf(format, arguments...), kind, unknownCheck}
}

// CheckFailed returns the error of a batch whose check with this index does not hold. If the
// storage does not know which check has failed, pass -1.
func CheckFailed(index int) error {
	return &kindError{errors.New("another writer has changed a checked key"), Conflict, uint32(index)}
}

// MaybeApplied marks the error of a call that may have taken effect. A seal marks the errors that
// its service has answered, so that a sealed server waits longer before its next attempt.
func MaybeApplied(err error) error { return withEffect(err, true) }

// NotApplied marks the error of a write that has had no effect and never will, for example because
// no connection was made. The server can then repeat the write without loading its state again.
func NotApplied(err error) error { return withEffect(err, false) }

const unknownCheck = math.MaxUint32

type kindError struct {
	error
	kind        Kind
	failedCheck uint32
}

func (e *kindError) Unwrap() error { return e.error }

func (e *kindError) Is(target error) bool { return target == e.kind }

type effectError struct {
	error
	maybeApplied bool
}

func (e *effectError) Unwrap() error { return e.error }

func withEffect(err error, maybeApplied bool) error {
	if err == nil {
		return nil
	}
	return &effectError{err, maybeApplied}
}

// networkError has the methods of net.Error. A plugin without a network need not link that package.
type networkError interface {
	error
	Timeout() bool
	Temporary() bool
}

// failure is an error as the server receives it.
type failure struct {
	kind         Kind
	message      string
	retryable    bool
	maybeApplied bool
	failedCheck  uint32
}

// failureOf converts the error of a call, which is a write if writes is set.
func failureOf(err error, writes bool) *failure {
	result := &failure{kind: kindOf(err), message: err.Error(), failedCheck: unknownCheck}
	result.retryable = result.kind == Unavailable || result.kind == Timeout || result.kind == RateLimited
	result.maybeApplied = mayHaveEffect(err, writes)
	if known := (*kindError)(nil); errors.As(err, &known) {
		result.failedCheck = known.failedCheck
	}
	return result
}

// mayHaveEffect reports whether a failed call may have taken effect. Joined errors can be those of
// several attempts, so one unknown result among them is enough.
func mayHaveEffect(err error, writes bool) bool {
	uncertain := []Kind{Unavailable, Timeout, Cancelled, Corrupt, Internal, panicked}
	for cause := err; cause != nil; cause = errors.Unwrap(cause) {
		switch cause := cause.(type) {
		case *effectError:
			return cause.maybeApplied
		case *kindError:
			if writes && slices.Contains(uncertain, cause.kind) && !errors.As(cause, new(*effectError)) {
				return true
			}
		case interface{ Unwrap() []error }:
			return slices.ContainsFunc(cause.Unwrap(), func(part error) bool { return mayHaveEffect(part, writes) })
		}
	}
	return writes && slices.Contains(uncertain, kindOf(err))
}

func kindOf(err error) Kind {
	var known *kindError
	var bare Kind
	var network networkError
	kind := Internal
	switch {
	case errors.As(err, &known):
		kind = known.kind
	case errors.As(err, &bare):
		kind = bare
	case errors.Is(err, context.Canceled):
		kind = Cancelled
	case errors.As(err, new(*fs.PathError)), errors.As(err, new(*os.LinkError)):
		// Errors of files contain a syscall.Errno, which has the methods of a network error.
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &network) && network.Timeout():
		kind = Timeout
	case network != nil, errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		kind = Unavailable
	}
	// The server would take the number 0 for success.
	if kind < InvalidArgument || kind > panicked {
		return Internal
	}
	return kind
}
