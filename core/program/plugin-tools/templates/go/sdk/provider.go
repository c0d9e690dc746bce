// Package strongroom turns a [Storage], a [Lock] or a [Seal] into a native plugin for Strongroom.
//
// The package main of a plugin imports "strongroom", and calls [Register] in its function init. The
// server calls all methods concurrently, and they may block. The context of a call ends at its
// deadline, when the server stops waiting, and when the method returns. [Errorf] describes how to
// report errors. The packages log and log/slog write to the server's log.
//
// A plugin runs inside the server's process. A panic in a call fails only that call. These end the
// server: os.Exit, log.Fatal, a panic in init or in a goroutine of the plugin, and fatal errors of
// the runtime, such as concurrent writes to a map. A plugin must not use os/signal or os.Setenv.
package strongroom

import (
	"context"
	"maps"
	"os/signal"
	"slices"
	"syscall"
)

// OpenFunc opens an instance of a provider. The server can have several instances at a time, for
// example during a reload. So keep the state in the returned values, and not in global variables.
//
// The function may contact the service. In an outage it then returns [Unavailable] or [Timeout],
// and never [ConfigInvalid]. The server retries such a seal, and also opens further instances of a
// seal for health checks.
type OpenFunc func(ctx context.Context, settings *Settings) (Opened, error)

// Opened is an instance of a provider. Set the fields for the kinds that the manifest names.
type Opened struct {
	Storage Storage
	Lock    Lock
	Seal    Seal
	// Close releases connections and stops goroutines after the last call. It may be nil. It is
	// not called if the OpenFunc returns an error.
	Close func() error
}

var registered OpenFunc

// Register sets the function that opens the provider. Call it in init, because main never runs.
func Register(open OpenFunc) {
	// The server ignores SIGPIPE. The runtime would end it after a write to a closed standard output.
	signal.Ignore(syscall.SIGPIPE)
	registered = open
}

// Settings contains the settings of the stanza that uses the provider. Take each setting that you
// know, and then call [Settings.Finish].
type Settings struct {
	values map[string]string
}

// NewSettings returns settings with these values, for tests of an [OpenFunc].
func NewSettings(values map[string]string) *Settings {
	return &Settings{maps.Clone(values)}
}

// Take removes a setting. It returns the value, and whether the stanza has the setting.
func (s *Settings) Take(name string) (string, bool) {
	value, found := s.values[name]
	delete(s.values, name)
	return value, found
}

// Require removes a mandatory setting and returns its value.
func (s *Settings) Require(name string) (string, error) {
	value, found := s.Take(name)
	if !found {
		return "", Errorf(ConfigInvalid, "the setting %q is missing; set it", name)
	}
	return value, nil
}

// Finish returns an error that names an unknown setting, if one is left.
func (s *Settings) Finish() error {
	if len(s.values) == 0 {
		return nil
	}
	first := slices.Min(slices.Collect(maps.Keys(s.values)))
	return Errorf(ConfigInvalid, "the setting %q is not known here; remove it", first)
}
