package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"golang.org/x/sync/errgroup"
)

// target is how a load reaches a cluster.
type target struct {
	bootstrap []string
	// tls and login are nil for an open cluster.
	tls   *tls.Config
	login sasl.Mechanism
	// floorNodes is set for a floor, which answers no Metadata: partition p is led by node p modulo this number.
	floorNodes int
	// client is for preparations. Loads have connections of their own.
	client *kgo.Client
	// store is set in the shape with MinIO.
	store *minio.Core
}

// options returns a client's options for the target, followed by more.
func (to target) options(more ...kgo.Opt) []kgo.Opt {
	opts := []kgo.Opt{kgo.SeedBrokers(to.bootstrap...)}
	if to.tls != nil {
		opts = append(opts, kgo.DialTLSConfig(to.tls))
	}
	if to.login != nil {
		opts = append(opts, kgo.SASL(to.login))
	}
	return append(opts, more...)
}

// connect creates the client, which the caller must close. Those who poll with it must not get cached metadata.
func (to *target) connect() (err error) {
	to.client, err = kgo.NewClient(to.options(kgo.MetadataMinAge(10 * time.Millisecond))...)
	return err
}

func (to target) admin() *kadm.Client { return kadm.NewClient(to.client) }

// dial opens a connection for raw frames to one of the target's addresses, and logs in. The connection closes when ctx ends.
func (to target) dial(ctx context.Context, address string) (*conn, error) {
	dial := new(net.Dialer).DialContext
	if to.tls != nil {
		dial = (&tls.Dialer{Config: to.tls}).DialContext
	}
	socket, err := dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { socket.Close() })
	c := newConn(socket, 64<<10)
	if to.login != nil {
		if err := logIn(ctx, c, to.login, address); err != nil {
			return nil, fmt.Errorf("log in at %s: %w", address, err)
		}
	}
	return c, nil
}

// onEach runs a function on a connection of its own for each route, until ctx ends or one of them fails.
func (to target) onEach(ctx context.Context, routes []route, run func(ctx context.Context, c *conn, i int) error) error {
	g, ctx := errgroup.WithContext(ctx)
	for i, r := range routes {
		g.Go(func() error {
			c, err := to.dial(ctx, r.address)
			if err == nil {
				err = run(ctx, c, i)
			}
			return ended(ctx, err)
		})
	}
	return g.Wait()
}

func logIn(ctx context.Context, c *conn, login sasl.Mechanism, address string) error {
	var handshake kmsg.SASLHandshakeResponse
	if err := c.exchange(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: login.Name()}, &handshake); err != nil || handshake.ErrorCode != 0 {
		return errors.Join(err, kerr.ErrorForCode(handshake.ErrorCode))
	}
	session, message, err := login.Authenticate(ctx, address)
	for done := false; !done && err == nil; {
		var resp kmsg.SASLAuthenticateResponse
		if err := c.exchange(&kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: message}, &resp); err != nil || resp.ErrorCode != 0 {
			return errors.Join(err, kerr.ErrorForCode(resp.ErrorCode))
		}
		done, message, err = session.Challenge(resp.SASLAuthBytes)
	}
	return err
}
