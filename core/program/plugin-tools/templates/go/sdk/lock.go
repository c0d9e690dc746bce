package strongroom

import (
	"context"
	"time"
)

// Lock is an HA lock. The node that holds it tries to become the active node. The server renews
// the lock and repeats failed attempts, so a provider does no background work.
//
// Opening or closing an instance must not release a lock in the granted time. After a reload
// of the plugin, the owner renews its lock through the new instance.
//
// A lock expires by the clock of its service, or by the monotonic clock of the node that waits for
// it. A provider never compares the clocks of two machines.
//
// If the service responds with an error, the lock is not reported as granted, lost or released.
type Lock interface {
	// Acquire acquires the lock key for owner, which is a random ID of this acquisition. An owner
	// that already holds the lock gets it again. If another owner holds it, Acquire returns the
	// zero Grant and no error. It may first wait for the lock until the context ends.
	Acquire(ctx context.Context, key, owner string, ttl time.Duration) (Grant, error)

	// Renew extends the lock to ttl from now. It returns the zero Grant if owner does not hold it.
	Renew(ctx context.Context, key, owner string, ttl time.Duration) (Grant, error)

	// Release releases the lock if owner holds it. It also succeeds otherwise.
	Release(ctx context.Context, key, owner string) error
}

// UnorderedRenewer is a Lock whose renewals may overlap, and take effect in any order without
// shortening what another has granted. The server then starts a renewal beside a slow one.
type UnorderedRenewer interface {
	// RenewsInAnyOrder reports whether this instance keeps that promise.
	RenewsInAnyOrder() bool
}

// Grant is the result of an attempt to acquire or renew a lock.
type Grant struct {
	Held bool
	// Exclusive is the time for which the lock excludes all other owners, from the start of the
	// call. This must hold even if the connection breaks, so it is at most ttl. It is 0 for a lock
	// that a broken connection releases.
	Exclusive time.Duration
}
