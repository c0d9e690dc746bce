// A KMS plugin for tests, made of OpenBao's wrappers. The argument "transit" selects that wrapper instead of
// "aead". With the further argument "envelope" it wraps only data keys, as the wrappers for clouds do.
package main

import (
	"bytes"
	"context"
	"errors"
	"os"
	"slices"

	"github.com/openbao/go-kms-wrapping/plugin/v2"
	wrapping "github.com/openbao/go-kms-wrapping/v2"
	"github.com/openbao/go-kms-wrapping/v2/aead"
	"github.com/openbao/go-kms-wrapping/wrappers/transit/v2"
)

type envelope struct{ wrapping.Wrapper }

func (e envelope) Encrypt(ctx context.Context, plaintext []byte, options ...wrapping.Option) (*wrapping.BlobInfo, error) {
	sealed, err := wrapping.EnvelopeEncrypt(plaintext, options...)
	if err != nil {
		return nil, err
	}
	key, err := e.Wrapper.Encrypt(ctx, sealed.Key)
	if err != nil {
		return nil, err
	}
	key.KeyInfo.WrappedKey = key.Ciphertext
	return &wrapping.BlobInfo{Ciphertext: sealed.Ciphertext, Iv: sealed.Iv, KeyInfo: key.KeyInfo}, nil
}

func (e envelope) Decrypt(ctx context.Context, in *wrapping.BlobInfo, options ...wrapping.Option) ([]byte, error) {
	// Unlike the KMS of a cloud, Vault accepts one changed ciphertext: it decrypts version 0 like version 1.
	if bytes.HasPrefix(in.KeyInfo.WrappedKey, []byte("vault:v0:")) {
		return nil, errors.New("the key has no version 0")
	}
	key, err := e.Wrapper.Decrypt(ctx, &wrapping.BlobInfo{Ciphertext: in.KeyInfo.WrappedKey})
	if err != nil {
		return nil, err
	}
	return wrapping.EnvelopeDecrypt(&wrapping.EnvelopeInfo{Ciphertext: in.Ciphertext, Iv: in.Iv, Key: key}, options...)
}

func main() {
	plugin.Serve(&plugin.ServeOpts{WrapperFactoryFunc: func() wrapping.Wrapper {
		var wrapper wrapping.Wrapper = aead.NewWrapper()
		if slices.Contains(os.Args, "transit") {
			wrapper = transit.NewWrapper()
		}
		if slices.Contains(os.Args, "envelope") {
			return envelope{wrapper}
		}
		return wrapper
	}})
}
