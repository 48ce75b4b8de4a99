package deploy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
)

// Firewalls limit how often an address may log in, so all commands for a host are sessions of one shared connection of OpenSSH. Another one
// is opened only when the sessions run out. A connection that the user already shares is the first, because its login may have needed them.

const (
	// sessionsPerLogin is below sshd's default of MaxSessions, since a session counts there a little longer than here.
	sessionsPerLogin = 8
	// Where sshd allows fewer, a session waits up to scarceWait for another one to end, and looks every scarcePause.
	scarceWait, scarcePause = 3 * time.Second, 20 * time.Millisecond
)

// logins are the shared connections of a run.
type logins struct {
	user string
	// dir has their sockets. Its path is short, as that of a socket must be.
	dir string

	mu     sync.Mutex
	byHost map[string][]*login
	count  int
	// limits has the sessions of a login for each host that has refused one.
	limits map[string]int
}

// login is one connection.
type login struct {
	host, socket string
	isFirst      bool
	added        time.Time
	// sessions is guarded by the mutex of logins.
	sessions int
	// turn is held while the connection is looked for or opened.
	turn    chan struct{}
	isUsers atomic.Bool
}

func newLogins(user string) (*logins, error) {
	dir, err := os.MkdirTemp("/tmp", "chancery-ssh-")
	return &logins{user: user, dir: dir, byHost: map[string][]*login{}, limits: map[string]int{}}, err
}

// ssh leaves the user, the keys and the check of host keys to the user's configuration. Many run at once, so none may ask.
func (l *logins) ssh(ctx context.Context, host string, options []string, command ...string) *exec.Cmd {
	args := []string{"-T", "-o", "BatchMode=yes", "-o", "ClearAllForwardings=yes", "-o", "ConnectTimeout=10", "-o", "ServerAliveInterval=5", "-o", "ServerAliveCountMax=6"}
	if l.user != "" {
		args = append(args, "-l", l.user)
	}
	cmd := exec.CommandContext(ctx, "ssh", slices.Concat(args, options, []string{"--", host}, command)...)
	cmd.WaitDelay = time.Second // The process of a shared connection may keep the pipes open.
	return cmd
}

func (c *login) control(command string) []string {
	return []string{"-o", "ControlPath=" + c.socket, "-O", command}
}

// options are ssh's for a session. If sshd refuses one, ssh would log in for it alone, which the proxy prevents.
func (c *login) options() []string {
	if c.isUsers.Load() {
		return nil
	}
	return []string{"-o", "ControlMaster=no", "-o", "ControlPath=" + c.socket, "-o", "ProxyCommand=false"}
}

// reserve returns an open connection with room for a session, which the caller must release.
func (l *logins) reserve(ctx context.Context, host string) (*login, error) {
	c := l.choose(host, false)
	for start := time.Now(); c == nil; c = l.choose(host, time.Since(start) > scarceWait) {
		if err := lifecycle.Sleep(ctx, scarcePause); err != nil {
			return nil, unreachable{err}
		}
	}
	if err := l.connect(ctx, c); err != nil {
		l.release(c)
		return nil, err
	}
	return c, nil
}

// choose returns nil if the session should wait for another one to end. Of those that have waited, one at a time gets a new connection.
func (l *logins) choose(host string, hasWaited bool) *login {
	l.mu.Lock()
	defer l.mu.Unlock()
	limit, isScarce := l.limits[host]
	i := slices.IndexFunc(l.byHost[host], func(c *login) bool { return c.sessions < cmp.Or(limit, sessionsPerLogin) })
	if i < 0 {
		i = len(l.byHost[host])
		if isScarce && (!hasWaited || time.Since(l.byHost[host][i-1].added) < scarceWait) {
			return nil
		}
		l.count++
		socket := filepath.Join(l.dir, fmt.Sprint(l.count))
		l.byHost[host] = append(l.byHost[host], &login{host: host, socket: socket, isFirst: i == 0, added: time.Now(), turn: make(chan struct{}, 1)})
	}
	l.byHost[host][i].sessions++
	return l.byHost[host][i]
}

func (l *logins) release(c *login) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.sessions--
}

// noteFailure handles a session that could not start, after its release. If its connection is still open, sshd has refused it, so the limit
// is lowered. Otherwise the next session logs in again.
func (l *logins) noteFailure(ctx context.Context, c *login) {
	if l.ssh(ctx, c.host, c.control("check")).Run() != nil {
		_ = os.Remove(c.socket) // Usually ssh has done that.
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.limits[c.host] = max(1, min(c.sessions, cmp.Or(l.limits[c.host], sessionsPerLogin)))
}

// connect logs in unless the connection is open. Sessions that began together would each log in.
func (l *logins) connect(ctx context.Context, c *login) error {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return unreachable{ctx.Err()}
	}
	if c.isUsers.Load() || c.isOpen() {
		return nil
	}
	if c.isFirst && l.ssh(ctx, c.host, []string{"-O", "check"}).Run() == nil {
		c.isUsers.Store(true)
		return nil
	}
	var stderr bytes.Buffer
	// The connection outlives a run that is killed, and a pause between two sessions, by two minutes.
	cmd := l.ssh(ctx, c.host, []string{"-o", "ControlMaster=auto", "-o", "ControlPersist=120", "-o", "ControlPath=" + c.socket}, "true")
	cmd.Stderr = &stderr
	if err := cmd.Run(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return unreachable{explain(errors.Join(ctx.Err(), err), stderr.String())}
	}
	return nil
}

func (c *login) isOpen() bool {
	_, err := os.Stat(c.socket)
	return err == nil
}

// close ends the connections that the run has opened.
func (l *logins) close() {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, all := range l.byHost {
		for _, c := range all {
			if c.isOpen() {
				_ = l.ssh(ctx, c.host, c.control("exit")).Run() // Otherwise it ends by itself.
			}
		}
	}
	_ = os.RemoveAll(l.dir) // It has no secrets.
}
