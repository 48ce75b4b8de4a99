package deploy

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"chancery.example/chancery.git/services/base/lifecycle"
)

// heartbeat keeps a lock, which scripts/lock.sh gives up after a silent minute.
const heartbeat = 5 * time.Second

// errShared means that this run holds the machine already, under another name.
var errShared = errors.New("it is the same machine as another host of the folder; a machine cannot change its name, or be listed twice")

func newRunID() string {
	host, _ := os.Hostname() // It only helps people.
	return fmt.Sprintf("process %d on %s, run %s", os.Getpid(), host, rand.Text())
}

// lock keeps other runs from a machine, also those with another copy of the folder. It ends with this process, however that ends.
func (r *remote) lock(ctx context.Context, host string) error {
	ctx, cancel := context.WithCancel(ctx)
	cmd := r.script(ctx, host, []string{"lock"}, r.id)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	input, inputErr := cmd.StdinPipe()
	output, outputErr := cmd.StdoutPipe()
	if err := errors.Join(inputErr, outputErr, cmd.Start()); err != nil {
		cancel()
		return err
	}
	for lines := bufio.NewScanner(output); lines.Scan(); {
		switch lines.Text() {
		case linePrefix + "locked":
			go beat(ctx, input)
			r.onClose(func() {
				cancel()
				_ = cmd.Wait() // It was killed.
			})
			return nil
		case linePrefix + "shared":
			cancel()
			_ = cmd.Wait()
			return errShared
		}
	}
	defer cancel()
	if err := cmd.Wait(); err != nil {
		return explain(err, stderr.String())
	}
	return errors.New("ssh has ended without running the command: expected a login with a shell")
}

func beat(ctx context.Context, to io.Writer) {
	for lifecycle.Sleep(ctx, heartbeat) == nil {
		_, _ = io.WriteString(to, "\n") // The next step there notices a lost lock.
	}
}

func (r *remote) onClose(release func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.releases = append(r.releases, release)
}

func (r *remote) close() {
	for _, release := range r.releases {
		release()
	}
}
