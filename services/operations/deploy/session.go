package deploy

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// The login shell may be any, so it gets a command that all of them read alike. That takes the real one from the first line of its input.
const startShell = `sh -c 'read -r line && eval "$(echo "$line" | base64 -d)"'`

// begun is the first line of both outputs that is ours. A profile may print anything before it, even without ending its last line.
const begun = linePrefix + "begun\n"

// session is a command on a machine. The connection is its standard input and output.
type session struct {
	*net.UnixConn
	output *bufio.Reader
	cancel context.CancelFunc
	// wait returns how the command has ended.
	wait func() error
}

// open starts a line of sh, which runs until it ends or the session is closed. The context only limits the start.
func (r *remote) open(ctx context.Context, host, line string) (*session, error) {
	for attempt := 1; ; attempt++ {
		c, err := r.logins.reserve(ctx, host)
		if err != nil {
			return nil, err
		}
		s, err := r.begin(ctx, c, line)
		if _, isSSHs := errors.AsType[unreachable](err); !isSSHs || attempt == openAttempts || c.isUsers.Load() {
			return s, err
		}
		r.logins.noteFailure(ctx, c)
	}
}

// openAttempts allows for a limit of sessions that is found step by step. A line that has not begun is safe to send again.
const openAttempts = 2 * sessionsPerLogin

// begin is one attempt. It releases the login when the session ends.
func (r *remote) begin(ctx context.Context, c *login, line string) (*session, error) {
	near, far, err := socketPair()
	if err != nil {
		r.logins.release(c)
		return nil, err
	}
	life, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var stderr bytes.Buffer
	cmd := r.logins.ssh(life, c.host, c.options(), startShell)
	cmd.Stdin = far
	cmd.Stdout = far
	cmd.Stderr = &stderr
	startErr := errors.Join(cmd.Start(), far.Close())
	s := &session{UnixConn: near, output: bufio.NewReader(near), cancel: cancel, wait: sync.OnceValue(func() error {
		defer r.logins.release(c)
		if startErr != nil {
			return startErr
		}
		if err := cmd.Wait(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
			return explain(err, stderr.String())
		}
		return nil
	})}
	line = "printf '\\n" + begun + "'; printf '\\n" + begun + "' >&2; " + line
	_, _ = io.WriteString(s, base64.StdEncoding.EncodeToString([]byte(line))+"\n") // If ssh has ended, the next read says why.
	if err := s.skipTo(ctx, begun); err != nil {
		return nil, err
	}
	return s, nil
}

// skipTo reads the output up to a line. If that does not come, it closes the session.
func (s *session) skipTo(ctx context.Context, want string) error {
	defer s.endWith(ctx)()
	for {
		line, err := s.output.ReadString('\n')
		if line == want {
			return nil
		}
		if err != nil {
			defer s.Close()
			if err := s.outcome(ctx); err != nil {
				return err
			}
			return errors.New("ssh has ended without running the command: expected a login with a shell")
		}
	}
}

// endWith lets a context end the session, until the result is called.
func (s *session) endWith(ctx context.Context) (stop func() bool) {
	return context.AfterFunc(ctx, func() { _ = s.Close() })
}

// outcome waits for the command, and prefers the end of a context to what that has caused.
func (s *session) outcome(ctx context.Context) error {
	err := s.wait()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// Read hides that of the connection, because the buffer may have the first bytes.
func (s *session) Read(p []byte) (int, error) { return s.output.Read(p) }

// Close ends ssh.
func (s *session) Close() error {
	err := s.UnixConn.Close()
	s.cancel()
	_ = s.wait() // It was killed.
	return err
}

// socketPair gives ssh one end as its standard streams. Unlike pipes, the other end is a net.Conn with deadlines.
func socketPair() (near *net.UnixConn, far *os.File, err error) {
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
	own := os.NewFile(uintptr(ends[0]), "session")
	defer own.Close()
	far = os.NewFile(uintptr(ends[1]), "ssh")
	conn, err := net.FileConn(own)
	if err != nil {
		return nil, nil, errors.Join(err, far.Close())
	}
	near, _ = conn.(*net.UnixConn) // That is the socket's family.
	return near, far, nil
}

// afterProfile drops what the login shell has printed.
func afterProfile(stderr string) string {
	if _, own, found := strings.Cut(stderr, begun); found {
		return own
	}
	return stderr
}
