package strongroom

import "context"

// Seal encrypts small secrets with a key that never leaves the provider. A new release of a seal
// must unwrap the blobs of all earlier releases.
//
// Mark an error with [MaybeApplied] if the service responded, and not if no connection was made.
//
// This package overwrites the argument of Wrap and the result of Unwrap with zeros after the call.
// So a seal must not keep these slices.
type Seal interface {
	// Status returns the health of the seal and the current version of its key.
	Status(ctx context.Context) (SealStatus, error)

	// Wrap encrypts a secret. It must accept 64 bytes, and may return [TooLarge] for more. It
	// should authenticate the additional data aad. If it cannot, it must always ignore aad.
	// A seal must never repeat a nonce, even after a restart or on another node.
	Wrap(ctx context.Context, plaintext, aad []byte) (Blob, error)

	// Unwrap decrypts a blob, which may be encrypted with an earlier version of the key.
	Unwrap(ctx context.Context, blob Blob, aad []byte) ([]byte, error)
}

// SealStatus is the status of a seal.
type SealStatus struct {
	Healthy bool
	// KeyID names the version of the key that encrypts new blobs.
	KeyID string
	// Detail tells the operator why the seal is not healthy.
	Detail string
}

// Blob is a secret that a seal has encrypted.
type Blob struct {
	Ciphertext []byte
	// IV is the nonce. It is empty if the ciphertext contains the nonce.
	IV    []byte
	KeyID string
	// Mechanism is a number with which the seal identifies its encryption method.
	Mechanism uint64
}
