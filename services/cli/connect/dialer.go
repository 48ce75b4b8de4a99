package connect

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/access/clientconfig"
	"chancery.example/chancery.git/services/base/lifecycle"
)

// DialTimeout bounds a connection's setup.
const DialTimeout = 5 * time.Second

// firstPatience is how long a server may stay silent on a new connection before others are tried.
const firstPatience = time.Second

// The reasons for which a connection is given up before the server has said anything.
var (
	// ErrHTTP is an address that is an HTTP port. Such a server waits for a line end, which a client's first request lacks.
	ErrHTTP = errors.New("it speaks HTTP")
	// ErrSilent is a server that hangs while the cluster works.
	ErrSilent error = silentError{}
)

type silentError struct{}

func (silentError) Error() string { return "it did not answer, while other connections were answered" }

// Is makes the client try again, with another server if any will do.
func (silentError) Is(target error) bool { return target == net.ErrClosed }

// dialer gives up a new connection that stays silent while another one is answered. The kernel of a hung server still accepts
// connections, and the client would wait out its whole timeout there.
type dialer struct {
	seeds []string
	tls   *tls.Config

	mu sync.Mutex
	// givenUp counts by address. Each time doubles the patience, so that a server that is only slow is reached in the end.
	givenUp map[string]int
}

func (d *dialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	c := &watchedConn{}
	c.silence, c.end = context.WithCancelCause(context.WithoutCancel(ctx))
	go d.watch(c, address)
	ctx, cancel := context.WithTimeout(ctx, DialTimeout)
	defer cancel()
	defer c.whenGivenUp(cancel)()
	var err error
	c.Conn, err = new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		c.end(nil)
		return nil, c.explain(err)
	}
	c.whenGivenUp(func() { c.Conn.Close() })
	conn, err := clientconfig.Secure(ctx, c, address, d.tls)
	if err != nil {
		return nil, c.explain(err)
	}
	return conn, nil
}

// watch runs until the server has sent something on a new connection. Each time its patience runs out, it tries other connections, and
// gives this one up if they show that waiting is in vain.
func (d *dialer) watch(c *watchedConn, address string) {
	d.mu.Lock()
	patience := firstPatience << min(d.givenUp[address], 10)
	d.mu.Unlock()
	for lifecycle.Sleep(c.silence, patience) == nil {
		if failure := d.askAround(c.silence, address); failure != nil {
			d.mu.Lock()
			d.givenUp[address]++
			d.mu.Unlock()
			c.end(failure)
		}
	}
}

// askAround greets all seeds on new connections, and returns a reason to give up the silent connection to address: ErrSilent if a Kafka
// server answers, and ErrHTTP if the address is an HTTP port. It greets that address too, because a load balancer may choose another
// server.
func (d *dialer) askAround(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, firstPatience)
	defer cancel()
	others := slices.Compact(slices.Sorted(slices.Values(append([]string{address}, d.seeds...))))
	failures := make(chan error, len(others))
	for _, other := range others {
		go func() {
			switch start, err := d.greet(ctx, other); {
			case err == nil && start != "HTTP":
				failures <- ErrSilent
			case err == nil && other == address:
				failures <- ErrHTTP
			default:
				failures <- nil
			}
		}()
	}
	for range others {
		if failure := <-failures; failure != nil {
			return failure
		}
	}
	return nil
}

// workingSeeds returns the seeds that answer. It waits for a silent one only briefly once another has answered. If none does, it
// returns them all, so that the client finds out why.
func (d *dialer) workingSeeds(ctx context.Context) []string {
	if len(d.seeds) == 1 {
		return d.seeds
	}
	ctx, cancel := context.WithTimeout(ctx, DialTimeout)
	defer cancel()
	answered := make([]bool, len(d.seeds))
	var greeting sync.WaitGroup
	for i, seed := range d.seeds {
		greeting.Go(func() {
			if start, err := d.greet(ctx, seed); err == nil && start != "HTTP" {
				answered[i] = true
				time.AfterFunc(firstPatience, cancel)
			}
		})
	}
	greeting.Wait()
	var working []string
	for i, seed := range d.seeds {
		if answered[i] || !slices.Contains(answered, true) {
			working = append(working, seed)
		}
	}
	return working
}

// greet returns the start of the answer to a request. That is a valid ApiVersions, so that a broker logs no error.
func (d *dialer) greet(ctx context.Context, address string) (string, error) {
	const lineEnds = 0x0d0a0d0a // as the correlation id, for HTTP servers
	raw, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, func() { raw.Close() })
	conn, err := clientconfig.Secure(ctx, raw, address, d.tls)
	if err != nil {
		return "", err
	}
	if _, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), lineEnds)); err != nil {
		return "", err
	}
	var start [4]byte
	_, err = io.ReadFull(conn, start[:])
	return string(start[:]), err
}

// watchedConn is a connection that the dialer may give up. The context silence lasts until the first read returns or the connection is
// closed, or else until the dialer gives it up. Only in that last case does it have a cause of its own.
type watchedConn struct {
	net.Conn
	silence context.Context
	end     context.CancelCauseFunc
}

func (c *watchedConn) givenUp() error {
	if cause := context.Cause(c.silence); !errors.Is(cause, context.Canceled) {
		return cause
	}
	return nil
}

func (c *watchedConn) whenGivenUp(f func()) (stop func() bool) {
	return context.AfterFunc(c.silence, func() {
		if c.givenUp() != nil {
			f()
		}
	})
}

func (c *watchedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.end(nil)
	if err != nil {
		err = c.explain(err)
	}
	return n, err
}

func (c *watchedConn) Close() error {
	c.end(nil)
	return c.Conn.Close()
}

// explain replaces the error of a connection that was given up by the reason for that.
func (c *watchedConn) explain(err error) error {
	if reason := c.givenUp(); reason != nil {
		return reason
	}
	return err
}
