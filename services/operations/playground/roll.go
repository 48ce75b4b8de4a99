package playground

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// RollOptions describe a rolling restart.
type RollOptions struct {
	// Names are the processes to restart, in order; empty means all that are running.
	Names []string
	// Binary is the program that they run from now on; empty keeps theirs.
	Binary string
	// Timeout bounds the restart of each process.
	Timeout time.Duration
	// GatewayPause precedes the restart of each gateway. A client that has just refreshed its metadata will not do so again for some
	// time, 5 s in franz-go, so the pause lets it learn of the gateway that has just come back.
	GatewayPause time.Duration
}

// Roll restarts processes one at a time, each when the previous one is ready and in sync. It stops at the first failure.
func Roll(ctx context.Context, dir string, o RollOptions, out io.Writer) error {
	processes, err := Status(ctx, dir)
	if err != nil {
		return err
	}
	for _, name := range o.Names {
		if !slices.ContainsFunc(processes, func(p Process) bool { return p.Name == name }) {
			return fmt.Errorf("no process is called %q; 'chancery playground status' lists them", name)
		}
	}
	if len(o.Names) == 0 {
		for _, p := range processes {
			if p.State == Running {
				o.Names = append(o.Names, p.Name)
			}
		}
	}
	if o.Binary != "" {
		o.Binary, err = filepath.Abs(o.Binary)
		if err != nil {
			return err
		}
		if text, err := exec.CommandContext(ctx, o.Binary, "version").Output(); err != nil || !bytes.HasPrefix(text, []byte("chancery ")) {
			return errors.Join(fmt.Errorf("--binary %s is not a chancery binary that runs here", o.Binary), err)
		}
	}
	for _, name := range o.Names {
		if slices.ContainsFunc(processes, func(p Process) bool { return p.Name == name && p.Service == serviceGateway }) {
			select {
			case <-time.After(o.GatewayPause):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		begin := time.Now()
		query := url.Values{"name": {name}, "binary": {o.Binary}, "timeout": {o.Timeout.String()}}
		if err := ask(ctx, dir, http.MethodPost, "restart?"+query.Encode(), nil); err != nil {
			return err
		}
		fmt.Fprintf(out, "%s restarted in %s\n", name, time.Since(begin).Round(time.Millisecond))
	}
	return nil
}

// restart is the supervisor's side of one step of Roll. It finishes the step even if the caller is interrupted.
func (s *supervisor) restart(ctx context.Context, query url.Values) error {
	c, err := s.find(query.Get("name"))
	if err != nil {
		return err
	}
	timeout, err := time.ParseDuration(query.Get("timeout"))
	if err != nil || timeout <= 0 {
		return fmt.Errorf("--timeout %s: expected a positive duration, such as 2m", query.Get("timeout"))
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	if c.info().PID != 0 {
		if err := c.end(ctx, syscall.SIGTERM, Stopped); err != nil {
			return err
		}
	}
	c.mu.Lock()
	c.binary = cmp.Or(query.Get("binary"), c.binary)
	c.mu.Unlock()
	if err := c.start(); err != nil {
		return err
	}
	return c.await(ctx, func(ctx context.Context) error {
		_, err := c.get(ctx, "/readyz/replicas")
		return err
	})
}
