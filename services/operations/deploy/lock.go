package deploy

import (
	"cmp"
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

// lock also keeps out the runs with another copy of the folder. It ends with this process, however that ends.
func (r *remote) lock(ctx context.Context, host string) error {
	s, err := r.open(ctx, host, asRoot(scriptLine([]string{"lock"}, []string{r.id})))
	if err != nil {
		return err
	}
	stop := s.endWith(ctx)
	answer, _ := s.output.ReadString('\n') // Without one, the outcome says why.
	stop()
	if answer != linePrefix+"locked\n" {
		defer s.Close()
		return cmp.Or(s.outcome(ctx), errShared)
	}
	beating, cancel := context.WithCancel(ctx)
	go beat(beating, s)
	r.onClose(func() {
		cancel()
		_ = s.Close() // It was killed.
	})
	return nil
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
	r.logins.close()
}
