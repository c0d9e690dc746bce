package strongroom

// #include "abi.h"
import "C"

import (
	"cmp"
	"context"
	"sync"
	"time"
	"unsafe"
)

// Limits of a storage that declares none.
const (
	defaultKeyBytesMax   = 32 << 10
	defaultValueBytesMax = 1 << 20
)

// instances contains each Opened by its handle, which is the address of one byte of C memory.
var instances sync.Map

func instance(handle unsafe.Pointer) Opened {
	opened, _ := instances.Load(handle)
	return opened.(Opened)
}

//export srGoOpen
func srGoOpen(first *C.sr_setting, count C.size_t, call C.sr_call) {
	run(call, reading, func(ctx context.Context, m *memory) (unsafe.Pointer, error) {
		if registered == nil {
			return nil, Errorf(Internal, "the plugin has no provider; call strongroom.Register in its function init")
		}
		useServerLog()
		values := map[string]string{}
		for i, all := 0, items(&first, count); i < len(all); i++ {
			values[textOf(&all[i].name)] = textOf(&all[i].value)
		}
		opened, err := registered(ctx, &Settings{values})
		if err != nil {
			return nil, err
		}
		out := describe(opened)
		out.handle = C.malloc(1)
		instances.Store(out.handle, opened)
		return result(m, out)
	})
}

// describe returns the interfaces and capabilities of an instance.
func describe(opened Opened) C.sr_opened {
	out := C.sr_opened{struct_size: C.sizeof_sr_opened}
	out.interfaces = flag(opened.Lock != nil, C.SR_HA_LOCK) | flag(opened.Seal != nil, C.SR_SEAL)
	if renewer, ok := opened.Lock.(UnorderedRenewer); ok {
		out.caps = flag(renewer.RenewsInAnyOrder(), C.SR_CAP_RENEWS_IN_ANY_ORDER)
	}
	if opened.Storage == nil {
		return out
	}
	capabilities := opened.Storage.Capabilities()
	out.interfaces |= C.SR_STORAGE
	out.caps |= flag(capabilities.Checks, C.SR_CAP_CHECKS)
	out.max_batch_ops = C.uint64_t(capabilities.MaxBatchOps)
	out.max_batch_bytes = C.uint64_t(capabilities.MaxBatchBytes)
	out.max_key_bytes = C.uint64_t(cmp.Or(capabilities.MaxKeyBytes, defaultKeyBytesMax))
	out.max_value_bytes = C.uint64_t(cmp.Or(capabilities.MaxValueBytes, defaultValueBytesMax))
	return out
}

//export srGoClose
func srGoClose(handle unsafe.Pointer, call C.sr_call) {
	run(call, reading, func(context.Context, *memory) (unsafe.Pointer, error) {
		opened := instance(handle)
		instances.Delete(handle)
		C.free(handle)
		if opened.Close == nil {
			return nil, nil
		}
		return nil, opened.Close()
	})
}

//export srGoGet
func srGoGet(handle unsafe.Pointer, key *C.sr_bytes, call C.sr_call) {
	run(call, reading, func(ctx context.Context, m *memory) (unsafe.Pointer, error) {
		entry, err := instance(handle).Storage.Get(ctx, textOf(key))
		if err != nil {
			return nil, err
		}
		out := C.sr_value{struct_size: C.sizeof_sr_value}
		if entry != nil {
			out.found, out.value, out.version = 1, m.bytes(entry.Value), m.text(string(entry.Version))
		}
		return result(m, out)
	})
}

//export srGoList
func srGoList(handle unsafe.Pointer, prefix, after *C.sr_bytes, limit C.uint32_t, call C.sr_call) {
	run(call, reading, func(ctx context.Context, m *memory) (unsafe.Pointer, error) {
		page, err := instance(handle).Storage.List(ctx, textOf(prefix), textOf(after), int(limit))
		if err != nil {
			return nil, err
		}
		return result(m, C.sr_page{
			struct_size: C.sizeof_sr_page,
			count:       C.uint32_t(len(page.Names)),
			more:        flag(page.More, 1),
			packed:      pack(m, page.Names),
		})
	})
}

//export srGoApply
func srGoApply(handle unsafe.Pointer, batch *C.sr_batch, call C.sr_call) {
	run(call, writing, func(ctx context.Context, m *memory) (unsafe.Pointer, error) {
		checks, writes, err := batchOf(batch)
		if err != nil {
			return nil, err
		}
		versions, err := instance(handle).Storage.Apply(ctx, checks, writes)
		if err != nil {
			return nil, err
		}
		count := C.uint32_t(len(versions))
		return result(m, C.sr_applied{struct_size: C.sizeof_sr_applied, count: count, packed: pack(m, versions)})
	})
}

func batchOf(batch *C.sr_batch) ([]Check, []Write, error) {
	checks, writes := make([]Check, batch.n_checks), make([]Write, batch.n_writes)
	for i := range checks {
		from := &items(&batch.checks, batch.n_checks)[i]
		if from.kind != C.SR_CHECK_ABSENT && from.kind != C.SR_CHECK_VERSION_IS {
			return nil, nil, unsupported("an unknown kind of check")
		}
		checks[i] = Check{textOf(&from.key), from.kind == C.SR_CHECK_ABSENT, Version(textOf(&from.version))}
	}
	for i := range writes {
		from := &items(&batch.writes, batch.n_writes)[i]
		if from.kind != C.SR_WRITE_PUT && from.kind != C.SR_WRITE_DELETE {
			return nil, nil, unsupported("an unknown kind of write")
		}
		writes[i] = Write{textOf(&from.key), from.kind == C.SR_WRITE_DELETE, bytesOf(&from.value)}
	}
	return checks, writes, nil
}

//export srGoHealth
func srGoHealth(handle unsafe.Pointer, call C.sr_call) {
	run(call, reading, func(ctx context.Context, _ *memory) (unsafe.Pointer, error) {
		if checker, ok := instance(handle).Storage.(HealthChecker); ok {
			return nil, checker.Health(ctx)
		}
		return nil, nil
	})
}

//export srGoAcquire
func srGoAcquire(handle unsafe.Pointer, key, owner *C.sr_bytes, ttlMs C.uint64_t, call C.sr_call) {
	run(call, writing, func(ctx context.Context, m *memory) (unsafe.Pointer, error) {
		return m.grant(instance(handle).Lock.Acquire(ctx, textOf(key), textOf(owner), milliseconds(ttlMs)))
	})
}

//export srGoRenew
func srGoRenew(handle unsafe.Pointer, key, owner *C.sr_bytes, ttlMs C.uint64_t, call C.sr_call) {
	run(call, writing, func(ctx context.Context, m *memory) (unsafe.Pointer, error) {
		return m.grant(instance(handle).Lock.Renew(ctx, textOf(key), textOf(owner), milliseconds(ttlMs)))
	})
}

func (m *memory) grant(grant Grant, err error) (unsafe.Pointer, error) {
	if err != nil {
		return nil, err
	}
	exclusive := C.uint64_t(max(grant.Exclusive.Milliseconds(), 0))
	return result(m, C.sr_granted{struct_size: C.sizeof_sr_granted, held: flag(grant.Held, 1), exclusive_ms: exclusive})
}

//export srGoRelease
func srGoRelease(handle unsafe.Pointer, key, owner *C.sr_bytes, call C.sr_call) {
	run(call, writing, func(ctx context.Context, _ *memory) (unsafe.Pointer, error) {
		return nil, instance(handle).Lock.Release(ctx, textOf(key), textOf(owner))
	})
}

//export srGoStatus
func srGoStatus(handle unsafe.Pointer, call C.sr_call) {
	run(call, reading, func(ctx context.Context, m *memory) (unsafe.Pointer, error) {
		status, err := instance(handle).Seal.Status(ctx)
		if err != nil {
			return nil, err
		}
		return result(m, C.sr_seal_status{
			struct_size: C.sizeof_sr_seal_status,
			healthy:     flag(status.Healthy, 1),
			key_id:      m.text(status.KeyID),
			detail:      m.text(status.Detail),
		})
	})
}

//export srGoWrap
func srGoWrap(handle unsafe.Pointer, plaintext, aad *C.sr_bytes, call C.sr_call) {
	run(call, reading, func(ctx context.Context, m *memory) (unsafe.Pointer, error) {
		secret := bytesOf(plaintext)
		defer clear(secret)
		blob, err := instance(handle).Seal.Wrap(ctx, secret, bytesOf(aad))
		if err != nil {
			return nil, err
		}
		return result(m, C.sr_blob{
			struct_size: C.sizeof_sr_blob,
			mechanism:   C.uint64_t(blob.Mechanism),
			ciphertext:  m.bytes(blob.Ciphertext),
			iv:          m.bytes(blob.IV),
			key_id:      m.text(blob.KeyID),
		})
	})
}

//export srGoUnwrap
func srGoUnwrap(handle unsafe.Pointer, from *C.sr_blob, aad *C.sr_bytes, call C.sr_call) {
	run(call, reading, func(ctx context.Context, m *memory) (unsafe.Pointer, error) {
		blob := Blob{bytesOf(&from.ciphertext), bytesOf(&from.iv), textOf(&from.key_id), uint64(from.mechanism)}
		return m.secret(instance(handle).Seal.Unwrap(ctx, blob, bytesOf(aad)))
	})
}

func (m *memory) secret(secret []byte, err error) (unsafe.Pointer, error) {
	defer clear(secret)
	if err != nil {
		return nil, err
	}
	return result(m, C.sr_secret{struct_size: C.sizeof_sr_secret, bytes: m.bytes(secret)})
}

func milliseconds(count C.uint64_t) time.Duration { return time.Duration(count) * time.Millisecond }

func unsupported(what string) error {
	return Errorf(Unsupported, "%s is not supported by this provider", what)
}
