package app

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/base/vfs"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/kafka/configcheck"
	"chancery.example/chancery.git/services/kafka/configdef"
)

// Options say what a process is to be.
type Options struct {
	Target   Target
	Settings *config.Settings
	// Users are SCRAM users for a new cluster, whose passwords must not be in a file or among the settings.
	Users string
	// Container means that the process runs in a container, whose loopback address nobody else can reach.
	Container bool
	// PrivateTmp means that /tmp and /var/tmp are erased when the process stops.
	PrivateTmp bool
	// Version is the product's.
	Version string
	// Logger is the process's logger. LogLevel lets operators change its level; nil if that is fixed.
	Logger   *slog.Logger
	LogLevel *slog.LevelVar
	// Disk has a storage node's log directories; nil means the operating system's file system.
	Disk vfs.FS

	joint *joint
}

// Process is the services of one target, wired and in order. It is a lifecycle.Service. The context of Start bounds the start: a
// service that waits for others, such as controllers that are not there yet, waits as long as it lives.
type Process struct {
	lifecycle.Service
	parts *parts
}

// New puts a process together; nothing runs yet. An error says which setting is wrong or missing.
func New(o Options) (*Process, error) {
	if err := checkSettings(o.Target, o.Settings); err != nil {
		return nil, err
	}
	if o.PrivateTmp {
		if err := checkLastingDirs(o.Target, o.Settings); err != nil {
			return nil, err
		}
	}
	if err := checkDirs(o.Target, o.Settings); err != nil {
		return nil, err
	}
	return assemble(o)
}

// assemble lets each service check its settings. It must write no file and open no socket, because CheckFile calls it.
func assemble(o Options) (*Process, error) {
	components, err := componentsOf(o.Target)
	if err != nil {
		return nil, err
	}
	if configdef.NodeID.IsNull(o.Settings.Node()) {
		return nil, errors.New("node.id is not set; only Run gets one from the controller")
	}
	group := lifecycle.NewGroup(o.Logger)
	p, err := newParts(o, group.Ready)
	if err != nil {
		return nil, err
	}
	for _, c := range components {
		s, err := c.build(p)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.name, err)
		}
		if s != nil {
			group.Add(c.name, s)
		}
		if c.name == string(o.Target) {
			group.Add("settings", newDeclarer(p, s))
		}
	}
	if o.Target == Controllerd { // It follows no metadata, and has its own client of the active controller.
		group.Add("clock", newTimekeeper(p, p.controller.Client()))
	}
	return &Process{Service: group, parts: p}, nil
}

// AwaitReady waits until every service can take work.
func (p *Process) AwaitReady(ctx context.Context) error {
	for {
		err := p.Ready()
		if err == nil {
			return nil
		}
		select {
		case <-time.After(readyInterval):
		case failure := <-p.Failed():
			return failure
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		}
	}
}

// readyInterval is how often the services are asked whether they are ready. Asking is cheap.
const readyInterval = 2 * time.Millisecond

// KafkaAddresses are where the gateway listens for clients, with the real ports; none before Start, or without a gateway.
func (p *Process) KafkaAddresses() []string {
	if p.parts.gateway == nil {
		return nil
	}
	return slices.Sorted(maps.Values(p.parts.gateway.Addresses()))
}

// ConsoleURLs are where the gateway serves the web console; none before Start, or without a gateway.
func (p *Process) ConsoleURLs() []string {
	if p.parts.gateway == nil {
		return nil
	}
	return p.parts.gateway.ConsoleURLs()
}

// RegistryURLs are where the gateway serves the schema registry; none before Start, or without a gateway.
func (p *Process) RegistryURLs() []string {
	if p.parts.gateway == nil {
		return nil
	}
	return p.parts.gateway.RegistryURLs()
}

// AdminAddress is where the admin port is; empty before Start, or without one.
func (p *Process) AdminAddress() string {
	if p.parts.admin == nil {
		return ""
	}
	return p.parts.admin.Address()
}

// Target is what the process runs.
func (p *Process) Target() Target { return p.parts.target }

// GRPCAddress is where other services reach this process; empty where none does.
func (p *Process) GRPCAddress() string { return p.parts.grpcAddress }

// launch creates a process and starts it.
func launch(ctx context.Context, o Options) (*Process, error) {
	if err := assignNodeID(ctx, o); err != nil {
		return nil, err
	}
	p, err := New(o)
	if err != nil {
		return nil, err
	}
	logChanges(o)
	defer background(ctx, p.parts.logProblems)()
	return p, p.Start(ctx)
}

// Run runs a process until ctx ends or a service fails, and calls ready once everything can take work.
func Run(ctx context.Context, o Options, ready func(*Process)) error {
	begin := time.Now()
	p, err := launch(ctx, o)
	if err != nil {
		if ctx.Err() != nil {
			o.Logger.Info("interrupted during startup", "reason", err)
			return nil
		}
		return err
	}
	stopWatching := background(ctx, p.parts.logProblems, p.parts.checkAdvertised)
	failure := p.AwaitReady(ctx)
	switch {
	case failure == nil:
		o.Logger.Info("ready", "target", string(o.Target), "took", time.Since(begin).Round(time.Millisecond))
		ready(p)
		select {
		case <-ctx.Done():
		case failure = <-p.Failed():
		}
	case ctx.Err() != nil:
		failure = nil
	}
	stopWatching()
	if errors.Is(failure, lifecycle.ErrRetired) {
		o.Logger.Warn("this process was removed from the cluster; stopping")
		failure = nil
	}
	if failure != nil {
		o.Logger.Error("stopping after a failure", "error", failure)
	}
	timeout := configdef.ShutdownTimeoutMs.Duration(p.parts.node)
	if p.parts.gateway != nil {
		timeout += configdef.ShutdownDelayMs.Duration(p.parts.node)
	}
	stopCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	stopErr := p.Stop(stopCtx)
	o.Logger.Info("stopped", "target", string(o.Target))
	return errors.Join(failure, stopErr)
}

// logChanges writes how the settings differ from their defaults: the first thing to look at when a process surprises.
func logChanges(o Options) {
	var changed []string
	for _, s := range o.Settings.Changed() {
		changed = append(changed, s.Key+"="+s.Value)
	}
	o.Logger.Info("starting", "target", string(o.Target), "version", o.Version, "settings", strings.Join(changed, " "))
	for _, where := range slices.Sorted(maps.Keys(o.Settings.Ignored)) {
		o.Logger.Warn("ignoring a setting", "where", where, "reason", o.Settings.Ignored[where])
	}
	for _, v := range judgeSettings(o.Target, o.Settings) {
		if v.Outcome == configcheck.NoEffect {
			o.Logger.Warn("ignoring a setting", "key", v.Key, "where", v.Where, "reason", v.Reason)
		} else if v.Reason != "" {
			o.Logger.Warn("a setting may not mean what it should", "key", v.Key, "where", v.Where, "reason", v.Reason)
		}
	}
}
