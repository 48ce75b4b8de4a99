package lifetime

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// copyObjects adds the objects of one store to another, and overwrites none. Both may be in use.
func copyObjects(from, to string) error {
	return filepath.WalkDir(from, func(path string, entry fs.DirEntry, err error) error {
		target := filepath.Join(to, strings.TrimPrefix(path, from))
		switch {
		case err != nil:
		case entry.IsDir():
			err = os.MkdirAll(target, 0o755)
		case !strings.Contains(path, "/.unfinished/"):
			err = os.Link(path, target) //nolint:gosec // The store has no symbolic links, and never changes a file.
		}
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrExist) {
			return nil
		}
		return err
	})
}

// mayLoseObjects reports whether the store is in use, and has all that it should.
func (l *life) mayLoseObjects(t *topic) bool {
	return t.tieredAt[l.primary.name] && l.mayRestore(l.primary) && !l.copyDestroyed && !l.has(mirrored)
}

// oldBucket replaces the whole store by a backup, whose segments must be readable without a command. Then the later objects turn up,
// so that the next check wants every record.
func (l *life) oldBucket(t *topic, n int) {
	s := l.primary
	if l.skips(!l.mayLoseObjects(t)) {
		return
	}
	l.faulted = true
	l.spoiledStore = true
	backup := filepath.Join(l.t.TempDir(), "backup")
	newer := filepath.Join(l.t.TempDir(), "newer")
	l.age(t, n)
	var saved []string
	if !t.rewritten { // Otherwise they may have keys that have been deleted since.
		saved = s.finishedObjects(t, 0)
	}
	l.must("back the store up", copyObjects(s.store(), backup))
	l.abort(t, n)
	l.age(t, n)

	l.tieringAway(t, n)
	l.must("lose the store", os.Rename(s.store(), newer))
	l.must("put its backup back", os.Rename(backup, s.store()))
	s.heal()
	for _, object := range saved {
		s.awaitReadable(t, object)
	}
	l.must("put the later objects back", copyObjects(newer, s.store()))
	l.objectsPutBack = true
	l.awaitRepairs(t)
}

// awaitReadable wants a read at the start of an object of the first partition to get the record that the model has next.
func (s *site) awaitReadable(t *topic, object string) {
	base, _ := strconv.ParseInt(filepath.Base(object)[:offsetDigits], 10, 64)
	// Whether a transaction was aborted may be in a lost segment.
	read := scan{site: s, zone: zones[0], topic: t, topicID: s.describe(t).TopicID, isolation: kgo.ReadUncommitted()}
	s.l.await(ruleLost, "the intact object "+object+" to be read", func() error {
		fetched, next, err := read.fetch(s.gateways[read.zone], base, 200)
		if errors.Is(err, kerr.OffsetOutOfRange) {
			if start, err := read.start(); err == nil && start > base {
				return nil // The next check judges whether it was allowed to go.
			}
		}
		if err != nil || next <= base {
			return errors.Join(err, fmt.Errorf("the reader stands at offset %d", next))
		}
		t.allowRemovals()
		for _, r := range t.partitions[0].owed(s.l.viewpoint(s, t)) {
			isIt := func(got *kgo.Record) bool { return got.Offset == r.offset }
			if base <= r.offset && r.offset < next && !slices.ContainsFunc(fetched.Records, isIt) {
				s.l.fail(ruleLost, "a read from offset %d to %d skips %v", base, next, r)
			}
		}
		return nil
	})
}

// loseOtherObjects deletes all that is neither a segment nor an index object: the claims while tiering runs, and then, while it is
// down, the marker and the objects of the relay and of recovery points. That must cost no record, and need no command.
func (l *life) loseOtherObjects(t *topic, n int) {
	s := l.primary
	if l.skips(!l.mayLoseObjects(t)) {
		return
	}
	l.faulted = true
	l.spoiledStore = true
	remove := func(pattern string) []string {
		paths, _ := filepath.Glob(filepath.Join(s.store(), pattern))
		for _, path := range paths {
			l.must("delete objects", os.RemoveAll(path))
		}
		return paths
	}
	for _, claim := range remove("owner/*/[0-9]*") {
		l.await(ruleStuck, "a claim to be written again", func() error {
			_, err := os.Stat(claim)
			return err
		})
	}
	l.tieringAway(t, n)
	markers := remove("owner/*/store.*")
	remove("relay")
	remove("recovery")
	s.heal()
	l.await(ruleStuck, "the marker to be written again", func() error {
		if now, _ := filepath.Glob(filepath.Join(s.store(), "owner/*/store.*")); len(now) == 0 {
			return fmt.Errorf("the store has none of %q", markers)
		}
		return nil
	})
}
