package strongroom

import "context"

// Storage is an ordered map from keys to encrypted values.
//
// Every call is linearizable: it sees all writes that were acknowledged before, through any
// instance on any node. Acknowledged writes are durable. A key consists of segments with "/"
// between them, and "a" and "a/b" may both exist. The server passes only valid keys, and only
// batches within the [Capabilities]. A storage may keep its arguments.
//
// A call must succeed once the network works again. So check that the service has not closed an
// idle connection before you reuse it. You may repeat a read.
//
// A storage with a service must also implement [HealthChecker].
//
// A failed request to the service is an error, and never a missing key, the end of a listing or a
// completed write.
type Storage interface {
	// Capabilities returns what the storage can do. It is called once for each instance.
	Capabilities() Capabilities

	// Get returns the entry of a key, or nil if the key does not exist.
	Get(ctx context.Context, key string) (*Entry, error)

	// List returns the immediate children of prefix, which is empty or ends in "/".
	//
	// The names are relative to prefix and in byte order: a key as "name", a subtree once as
	// "name/". Only names greater than after are returned; after need not exist. If limit is 0,
	// the storage chooses the size of the page, up to 100,000 names. It must not read values.
	List(ctx context.Context, prefix, after string, limit int) (Page, error)

	// Apply applies all writes in order, or none of them. It returns one version for each write,
	// which is empty for a deletion. Deleting a missing key succeeds.
	//
	// All checks hold at the instant at which the writes become visible. If a check fails, nothing
	// is written, and the error is [CheckFailed].
	//
	// Send a batch at most once, and turn off the retries of your client library. A batch that is
	// repeated after a lost response can fail its own checks, although it was written.
	//
	// Send nothing after the deadline of ctx, and turn off the offline queue of your client library.
	// Reset the connection of an abandoned call, as the package strongroom/tcp does. A write that
	// arrives later can replace a newer value.
	Apply(ctx context.Context, checks []Check, writes []Write) ([]Version, error)
}

// Capabilities describes a storage. With Checks, the server can build its HA lock on the storage.
// Without Checks, or with small batches, a cluster uses the slower timed write gate. The SDK
// reference lists the minimum of each limit.
type Capabilities struct {
	// Checks declares that Apply evaluates checks atomically with the writes.
	Checks bool
	// MaxBatchOps limits the number of writes in an atomic batch, and of checks. 0 means 1.
	MaxBatchOps uint64
	// MaxBatchBytes limits the sum of the keys and values in a batch. 0 means no limit.
	MaxBatchBytes uint64
	// MaxKeyBytes limits the length of a key. 0 means 32 KiB, which is the maximum.
	MaxKeyBytes uint64
	// MaxValueBytes limits the length of a value. 0 means 1 MiB.
	MaxValueBytes uint64
}

// Version consists of 1 to 64 bytes that the storage chooses, such as a revision number. Two
// different values of a key never have the same version, not even if the key was deleted in
// between. A missing key has the empty version.
type Version string

// Entry is a stored value with its version.
type Entry struct {
	Value   []byte
	Version Version
}

// Page is a part of a listing.
type Page struct {
	Names []string
	// More says that further names may follow.
	More bool
}

// Check is a precondition of a batch: either Key is Absent, or it exists and has this Version.
// A check for the empty Version never holds, not even for a missing key.
type Check struct {
	Key     string
	Absent  bool
	Version Version
}

// Holds reports whether the check holds for the current version of its key.
func (c Check) Holds(current Version) bool {
	if current == "" {
		return c.Absent
	}
	return !c.Absent && current == c.Version
}

// Write stores Value, which may be empty, under Key. With Delete, it removes Key.
type Write struct {
	Key    string
	Delete bool
	Value  []byte
}

// HealthChecker is a [Storage] that can check its service.
type HealthChecker interface {
	// Health checks that the storage can be used. The kind [Corrupt] means that this instance is
	// unreliable, for example after a failed fsync. The server then exits.
	// The check fails at most 30 seconds after the storage has lost its service, and succeeds
	// again when the service is back.
	Health(ctx context.Context) error
}
