package listener

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"runtime/debug"
	"sync/atomic"
	"syscall"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/sasl"
)

// This file takes a new connection through the PROXY header, the TLS handshake and SASL, and runs later re-authentications. The client is
// unknown until that has ended, so its time, memory and CPU are limited.
//
// A step is the server's computing between two reads of a TLS handshake. Steps are costly, so each must first get one of a few slots
// (login_queue.go), and gives it back before the login waits for the client again.

const (
	// smallLoginBytes is more than an ordinary client sends for TLS and SASL together. Only maxLargeLogins connections at a
	// time may exceed it, which bounds the memory that unknown clients can occupy.
	smallLoginBytes = 16 << 10
	maxLargeLogins  = 64
)

// login is one authentication or re-authentication. Reading through it enforces the limits on time and memory.
type login struct {
	*Conn
	ctx       context.Context
	from      io.Reader
	readBytes int
	// large means that the login has read more than smallLoginBytes, and holds one of the maxLargeLogins places.
	large bool
	// lastFrame tells the client of a failure, after the delay.
	lastFrame []byte
	// begun means that the login has passed loginQueue.arrivals.
	begun bool
	// handshaking is set from the ClientHello to the end of the TLS handshake. Meanwhile each read from the client begins a step.
	handshaking bool
	// stepBegan is when the current step got its slot; zero between steps. See login_queue.go.
	stepBegan time.Time
}

func (l *login) Read(p []byte) (int, error) {
	l.endStep()
	if l.readBytes > smallLoginBytes && !l.large {
		select {
		case l.server.largeLogins <- struct{}{}:
			l.large = true
		case <-l.ctx.Done():
			return 0, l.ctx.Err()
		}
	}
	n, err := l.from.Read(p)
	l.readBytes += n
	if err == nil && l.handshaking {
		err = l.beginStep()
	}
	return n, err
}

// runLogin runs the steps of a login within the limits, and reports a failure to the log and to the client.
func (c *Conn) runLogin(from io.Reader, failures *atomic.Int64, steps func(*login) error) (err error) {
	ctx, cancel := context.WithTimeout(c.server.ctx, c.listener.loginTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, c.Close)()
	l := &login{Conn: c, ctx: ctx, from: from}
	defer func() {
		l.endStep()
		if l.large {
			<-c.server.largeLogins
		}
		// Anyone can reach this code, so a bug in it must cost one connection, not the process.
		if p := recover(); p != nil {
			c.log(slog.LevelError, "authentication panicked", "panic", p, "stack", string(debug.Stack()))
			err = fmt.Errorf("authentication panicked: %v", p)
		}
	}()
	err = steps(l)
	switch {
	case err == nil:
		return nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		err = fmt.Errorf("not completed within %s (connection.authentication.timeout.ms)", c.listener.loginTimeout)
	case ctx.Err() != nil, errors.Is(err, io.EOF), errors.Is(err, net.ErrClosed), errors.Is(err, syscall.ECONNRESET):
		// Health checks of load balancers look like this.
		c.log(slog.LevelDebug, "connection closed during authentication", "reason", err)
		return err
	}
	failures.Add(1)
	c.logRefusal("authentication failed", err)
	if lifecycle.Sleep(ctx, c.listener.failureDelay) == nil && (l.lastFrame == nil || c.WriteFrame(l.lastFrame) == nil) {
		c.Linger()
	}
	return err
}

func (c *Conn) log(level slog.Level, message string, args ...any) {
	c.server.deps.Logger.Log(c.server.ctx, level, message, append([]any{"listener", c.Listener, "client", c.Address}, args...)...)
}

// establish takes a new connection through PROXY, TLS and SASL.
func (l *login) establish(proxied bool, h Handler) error {
	if proxied {
		address, err := readProxyHeader(l)
		if err != nil {
			return fmt.Errorf("PROXY header: %w", err)
		}
		l.Address = cmp.Or(address, l.Address)
		if delay, ok := l.server.admit(l.Conn); !ok {
			l.server.closeAfter(l.Conn, delay)
			return net.ErrClosed
		}
	}
	frames := io.Reader(l)
	if l.listener.tls != nil {
		l.records = newTLSSocket(l.Socket, &l.server.buffers, l)
		defer func() { l.records.login = nil }()
		if err := l.handshake(); err != nil {
			return err
		}
		frames = l.tls
	}
	if l.listener.mechanisms != nil {
		l.session = sasl.NewSession(l.loginMechanisms(), h.APIVersions)
		if err := l.exchange(frames); err != nil {
			return err
		}
	}
	l.listener.stats.Authentications.Add(1)
	l.log(slog.LevelDebug, "authenticated", "principal", l.Principal)
	return nil
}

func (l *login) handshake() (err error) {
	config := l.handshakeConfig()
	config.GetConfigForClient = l.afterHello
	l.tls = tls.Server(l.records, config)
	l.Stream = l.tls
	err = l.tls.Handshake()
	l.handshaking = false
	l.endStep()
	if err != nil {
		return fmt.Errorf("TLS handshake: %w", err)
	}
	// On SASL_SSL a certificate only admits the client; SASL names it.
	if chain := l.tls.ConnectionState().PeerCertificates; len(chain) > 0 && l.listener.mechanisms == nil {
		l.Principal, err = l.listener.tls.principalOf(chain[0])
		l.TokenRequests = l.Principal != principal.Anonymous
	}
	return err
}

// exchange feeds frames to the SASL session until the client is authenticated.
func (l *login) exchange(frames io.Reader) error {
	for {
		frame, err := ReadFrame(frames, 0, l.listener.maxLoginFrameBytes)
		if err != nil {
			return cmp.Or(l.session.Failure(), err)
		}
		if err := l.receive(frame); err != nil {
			return err
		}
		if id, done := l.session.Identity(); done {
			l.Principal = id.Principal
			l.Groups = id.Groups
			l.TokenRequests = !id.Token
			return nil
		}
	}
}

// receive passes one frame to the SASL session, charges the time that this takes to the logins' CPU, and sends the reply. The reply to a
// failure is only kept: runLogin sends it after the listener's delay.
func (l *login) receive(frame []byte) error {
	release, err := l.arrive()
	if err != nil {
		return err
	}
	release()
	began := time.Now()
	reply, err := l.session.Receive(frame, l.server.deps.Now())
	l.charge(min(time.Since(began), maxMessageCost))
	if err == nil {
		return l.WriteFrame(reply)
	}
	// Clients give up after SASL_AUTHENTICATION_FAILED, but retry after a plain disconnect.
	if !errors.Is(err, sasl.ErrUnavailable) {
		l.lastFrame = reply
	}
	return err
}

// Admit must be called for each request. An error means that the session has ended and the connection must be closed. True
// means that the request belongs to Reauthenticate.
func (c *Conn) Admit(key int16) (reauthenticate bool, err error) {
	if err := c.checkAdmission(); err != nil {
		return false, err
	}
	if c.session == nil {
		return false, nil
	}
	reauthenticate, err = c.session.Admit(key, c.server.deps.Now())
	if err != nil {
		c.listener.stats.ExpiredSessions.Add(1)
		c.logRefusal("closing a connection with an expired session", err)
	}
	return reauthenticate, err
}

// Reauthenticate runs the login that starts with a SaslHandshake frame. The caller must have sent all earlier responses; rest is
// Stream preceded by whatever the caller has read ahead. After an error the connection must be closed.
func (c *Conn) Reauthenticate(handshake []byte, rest io.Reader) error {
	return c.runLogin(rest, &c.listener.stats.FailedReauthentications, func(l *login) error {
		l.begun = true // An established client does not wait behind new ones.
		if err := l.receive(handshake); err != nil {
			return err
		}
		if err := l.exchange(l); err != nil {
			return err
		}
		if err := c.enter(); err != nil {
			return err
		}
		c.listener.stats.Reauthentications.Add(1)
		return nil
	})
}
