package deploy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"
)

// Firewalls limit how often an address may log in, so all commands for a host are sessions of one shared connection of OpenSSH. Another one
// is opened only when the sessions run out. A connection that the user already shares is the first, because its login may have needed them.

// sessionsPerLogin is below sshd's default of MaxSessions, since a session counts there a little longer than here.
const sessionsPerLogin = 8

// logins are the shared connections of a run.
type logins struct {
	user string
	// dir has their sockets. Its path is short, as that of a socket must be.
	dir string

	mu     sync.Mutex
	byHost map[string][]*login
	count  int
}

// login is one connection.
type login struct {
	host, socket string
	isFirst      bool
	// sessions is guarded by the mutex of logins.
	sessions int
	// turn is held while the connection is looked for or opened, and guards isUsers.
	turn    chan struct{}
	isUsers bool
}

func newLogins(user string) (*logins, error) {
	dir, err := os.MkdirTemp("/tmp", "chancery-ssh-")
	return &logins{user: user, dir: dir, byHost: map[string][]*login{}}, err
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

// options let a connection outlive a run that is killed by half a minute.
func (c *login) options() []string {
	return []string{"-o", "ControlMaster=auto", "-o", "ControlPersist=30", "-o", "ControlPath=" + c.socket}
}

// session returns ssh's options for one more session, and the function that ends it.
func (l *logins) session(ctx context.Context, host string) (options []string, end func(), _ error) {
	c := l.reserve(host)
	end = sync.OnceFunc(func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		c.sessions--
	})
	options, err := l.connect(ctx, c)
	if err != nil {
		end()
	}
	return options, end, err
}

func (l *logins) reserve(host string) *login {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.byHost[host], func(c *login) bool { return c.sessions < sessionsPerLogin })
	if i < 0 {
		i = len(l.byHost[host])
		l.count++
		l.byHost[host] = append(l.byHost[host], &login{host: host, socket: filepath.Join(l.dir, fmt.Sprint(l.count)), isFirst: i == 0, turn: make(chan struct{}, 1)})
	}
	l.byHost[host][i].sessions++
	return l.byHost[host][i]
}

// connect logs in unless the connection is open. Sessions that began together would each log in.
func (l *logins) connect(ctx context.Context, c *login) (options []string, _ error) {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return nil, unreachable{ctx.Err()}
	}
	if c.isOpen() {
		return c.options(), nil
	}
	c.isUsers = c.isUsers || c.isFirst && l.ssh(ctx, c.host, []string{"-O", "check"}).Run() == nil
	if c.isUsers {
		return nil, nil
	}
	var stderr bytes.Buffer
	cmd := l.ssh(ctx, c.host, c.options(), "true")
	cmd.Stderr = &stderr
	if err := cmd.Run(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return nil, unreachable{explain(errors.Join(ctx.Err(), err), stderr.String())}
	}
	return c.options(), nil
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
				_ = l.ssh(ctx, c.host, append(c.options(), "-O", "exit")).Run() // Otherwise it ends by itself.
			}
		}
	}
	_ = os.RemoveAll(l.dir) // It has no secrets.
}
