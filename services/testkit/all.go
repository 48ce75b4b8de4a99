package testkit

import (
	"context"
	"testing"
	"time"

	"chancery.example/chancery.git/services/app"
	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/testkit/slots"
)

// stopTime bounds the graceful shutdown of a process in a test.
const stopTime = 30 * time.Second

// AllOptions configures a single-process cluster.
type AllOptions struct {
	// Properties are settings keyed by Kafka's config names.
	Properties map[string]string
	// Disk, if set, has the log directories.
	Disk vfs.FS
	// Dir is the data directory; empty means a new one.
	Dir string
}

// All is a cluster in the test's own process, which listens on real sockets.
type All struct {
	t       testing.TB
	options AllOptions
	dir     string
	process *app.Process
	log     logBuffer
	// Bootstrap is the address for Kafka clients.
	Bootstrap string
	// Admin is the address of the admin port.
	Admin string
}

// StartAll runs everything in the test's process until the test ends, and returns once it is ready for clients.
func StartAll(t testing.TB, o AllOptions) *All {
	t.Helper()
	slots.Serial(t)
	a := &All{t: t, options: o, dir: o.Dir, Bootstrap: FreeAddress(t), Admin: FreeAddress(t)}
	if a.dir == "" {
		a.dir = t.TempDir()
	}
	t.Cleanup(a.Stop)
	a.Start()
	return a
}

// Dir returns the data directory.
func (a *All) Dir() string { return a.dir }

// Log returns the end of the process's log.
func (a *All) Log() string { return a.log.String() }

// Start restarts the process after Stop, with the same data and addresses.
func (a *All) Start() {
	a.t.Helper()
	sets := mergedSettings(map[string]string{"admin.listeners": a.Admin}, quickGroups, a.options.Properties)
	settings, err := config.Load("", sets)
	Must(a.t, err)
	flags := app.AllFlags{Dir: a.dir, DirGiven: true, KafkaListen: a.Bootstrap, KafkaListenGiven: true}
	Must(a.t, app.CompleteAll(settings, flags))
	p, err := app.New(app.Options{Target: app.All, Settings: settings, Version: "test", Logger: newLogger(a.t, &a.log), Disk: a.options.Disk})
	Must(a.t, err)
	ctx, cancel := context.WithTimeout(a.t.Context(), readyTime)
	defer cancel()
	Must(a.t, p.Start(ctx))
	a.process = p
	Must(a.t, p.AwaitReady(ctx))
}

// Stop shuts the process down gracefully. It does nothing if the process has already stopped.
func (a *All) Stop() {
	a.t.Helper()
	if a.process == nil {
		return
	}
	// A test's context is cancelled before its cleanup runs.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(a.t.Context()), stopTime)
	defer cancel()
	if err := a.process.Stop(ctx); err != nil {
		a.t.Errorf("stop: %v", err)
	}
	a.process = nil
}
