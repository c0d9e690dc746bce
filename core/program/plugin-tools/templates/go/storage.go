package main

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"

	"strongroom"
)

// pageMax limits the number of names in a page of a listing.
const pageMax = 10_000

// storage is an example that keeps its entries in memory. Replace the map with calls to your
// service. sdk/storage.go documents what each method must do. Connect with the package
// strongroom/tcp, so that an abandoned write cannot arrive later.
type storage struct {
	mutex   sync.RWMutex
	entries map[string]strongroom.Entry
	// keys contains the keys of the entries in byte order.
	keys []string
	// revision counts the written values. Each value gets its number as its version.
	revision uint64
}

func newStorage() *storage {
	return &storage{entries: map[string]strongroom.Entry{}}
}

func (s *storage) Capabilities() strongroom.Capabilities {
	return strongroom.Capabilities{Checks: true, MaxBatchOps: 10_000, MaxBatchBytes: 16 << 20, MaxValueBytes: 1 << 20}
}

func (s *storage) Get(_ context.Context, key string) (*strongroom.Entry, error) {
	s.mutex.RLock()
	defer s.mutex.RUnlock()
	entry, found := s.entries[key]
	if !found {
		return nil, nil
	}
	return &entry, nil
}

func (s *storage) List(_ context.Context, prefix, after string, limit int) (strongroom.Page, error) {
	if limit == 0 || limit > pageMax {
		limit = pageMax
	}
	s.mutex.RLock()
	defer s.mutex.RUnlock()
	var names []string
	index, _ := slices.BinarySearch(s.keys, prefix+after)
	for index < len(s.keys) && strings.HasPrefix(s.keys[index], prefix) {
		name, _, isSubtree := strings.Cut(s.keys[index][len(prefix):], "/")
		index++
		if isSubtree {
			// Skips the rest of the subtree: '0' is the character after '/'.
			index, _ = slices.BinarySearch(s.keys, prefix+name+"0")
			name += "/"
		}
		if name <= after {
			continue
		}
		if len(names) == limit {
			return strongroom.Page{Names: names, More: true}, nil
		}
		names = append(names, name)
	}
	return strongroom.Page{Names: names}, nil
}

func (s *storage) Apply(_ context.Context, checks []strongroom.Check, writes []strongroom.Write) ([]strongroom.Version, error) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	for index, check := range checks {
		if !check.Holds(s.entries[check.Key].Version) {
			return nil, strongroom.CheckFailed(index)
		}
	}
	versions := make([]strongroom.Version, len(writes))
	for index, write := range writes {
		if write.Delete {
			s.remove(write.Key)
		} else {
			versions[index] = s.put(write.Key, write.Value)
		}
	}
	return versions, nil
}

func (s *storage) put(key string, value []byte) strongroom.Version {
	if index, found := slices.BinarySearch(s.keys, key); !found {
		s.keys = slices.Insert(s.keys, index, key)
	}
	s.revision++
	version := strongroom.Version(strconv.FormatUint(s.revision, 10))
	s.entries[key] = strongroom.Entry{Value: value, Version: version}
	return version
}

func (s *storage) remove(key string) {
	if index, found := slices.BinarySearch(s.keys, key); found {
		s.keys = slices.Delete(s.keys, index, index+1)
	}
	delete(s.entries, key)
}
