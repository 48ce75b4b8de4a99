package deploy

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// dial connects to a port of a machine from that machine itself, because a firewall may keep the operator from it, and its name may
// resolve only there. If its sshd forbids forwarding, the port must be open to the operator.
func (r *remote) dial(ctx context.Context, _, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if !r.mayForward(ctx, host, address) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	near, far, err := socketPair()
	if err != nil {
		return nil, err
	}
	defer far.Close()
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	cmd := r.command(life, host, forwarding(address))
	var stderr bytes.Buffer
	cmd.Stdin = far
	cmd.Stdout = far
	cmd.Stderr = &stderr
	if err := cmd.Start(); err != nil {
		end()
		return nil, errors.Join(err, near.Close())
	}
	return &tunnel{Conn: near, end: sync.OnceValue(func() string {
		end()
		_ = cmd.Wait() // Only its words matter.
		return stderr.String()
	})}, nil
}

// forwarding needs the log level, because only a log line says why a connection has failed.
func forwarding(address string) []string { return []string{"-o", "LogLevel=INFO", "-W", address} }

func (r *remote) mayForward(ctx context.Context, host, address string) bool {
	r.mu.Lock()
	forwards, isKnown := r.forwards[host]
	r.mu.Unlock()
	if isKnown {
		return forwards
	}
	said, err := r.command(ctx, host, forwarding(address)).CombinedOutput()
	isForbidden := bytes.Contains(said, []byte("administratively prohibited")) || bytes.Contains(said, []byte("refused by peer"))
	if err == nil || isForbidden || bytes.Contains(said, []byte(connectFailed)) {
		r.mu.Lock()
		r.forwards[host] = !isForbidden
		r.mu.Unlock()
	}
	return !isForbidden
}

// connectFailed precedes the reason for which sshd could not reach a port.
const connectFailed = "connect failed: "

// socketPair gives ssh one end as its standard streams. Unlike pipes, the other end is a net.Conn with deadlines.
func socketPair() (near net.Conn, far *os.File, err error) {
	syscall.ForkLock.RLock() // No other ssh may inherit an end.
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err == nil {
		unix.CloseOnExec(ends[0])
		unix.CloseOnExec(ends[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, nil, err
	}
	own := os.NewFile(uintptr(ends[0]), "tunnel")
	defer own.Close()
	far = os.NewFile(uintptr(ends[1]), "ssh")
	near, err = net.FileConn(own)
	if err != nil {
		return nil, nil, errors.Join(err, far.Close())
	}
	return near, far, nil
}

// tunnel is a connection through `ssh -W`.
type tunnel struct {
	net.Conn
	// end stops ssh, and returns what it has said.
	end func() string
}

func (t *tunnel) Read(p []byte) (int, error) {
	n, err := t.Conn.Read(p)
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		if _, rest, failed := strings.Cut(t.end(), connectFailed); failed {
			reason, _, _ := strings.Cut(rest, "\n")
			return n, errors.New(strings.ToLower(strings.TrimSpace(reason)))
		}
	}
	return n, err
}

func (t *tunnel) Close() error {
	defer t.end()
	return t.Conn.Close()
}
