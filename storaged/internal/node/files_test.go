package node_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/kafka/metarecord"
)

func TestANodeSurvivesAndRepairsDamagedFiles(t *testing.T) {
	// after flips the lowest bit of the byte that follows a text.
	after := func(text string) func([]byte) []byte {
		return func(b []byte) []byte { b[bytes.Index(b, []byte(text))+len(text)] ^= 1; return b }
	}
	for name, test := range map[string]struct {
		file   string
		change func([]byte) []byte
	}{
		"a later log start":        {"log-start-offset-checkpoint", after("a 0 ")},
		"a wrong high watermark":   {"replication-offset-checkpoint", after("a 0 ")},
		"no version":               {"recovery-point-offset-checkpoint", after("")},
		"a later first epoch":      {"a-0/leader-epoch-checkpoint", after("0\n1\n0 ")},
		"a damaged word":           {"a-0/partition.metadata", after("topic_")},
		"the id of another topic":  {"a-0/partition.metadata", func(b []byte) []byte { b[30], b[31] = 'A', b[30]; return b }},
		"an emptied snapshot file": {"a-0/00000000000000000004.snapshot", func([]byte) []byte { return nil }},
	} {
		for when, restart := range map[string]bool{"while it runs": false, "at its start": true} {
			t.Run(name+" "+when, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := newRottingCluster(t, map[string]string{"log.scrub.bytes.per.second": "1000000"})
					for node := range int32(2) {
						r := c.replica(node + 1)
						if err := r.Write(func() error { return r.Log().SetLogStartOffset(2) }); err != nil {
							t.Fatal(err)
						}
					}
					pass(61 * time.Second)
					if restart {
						c.stop(1)
					}
					path := filepath.Join(c.dirs[1], test.file)
					whole, err := os.ReadFile(path)
					damaged := test.change(bytes.Clone(whole))
					if err != nil || os.WriteFile(path, damaged, 0o644) != nil {
						t.Fatalf("cannot damage %s: %v", path, err)
					}
					if restart {
						c.start(1)
						c.elect(c.id, 1, 1, 2)
					}
					pass(2 * time.Minute)
					if now, err := os.ReadFile(path); err != nil || bytes.Equal(now, damaged) {
						t.Errorf("the file has %q, %v; want it like %q", now, err, whole)
					}
					if got := c.read(1, 2); len(got) != 10 || c.failures() > 0 {
						t.Errorf("got %q and %d failed disks, want the last 10 records and none", got, c.failures())
					}
				})
			})
		}
	}
}

// Checkpoints go by names, so those of a deleted topic would trim the next one of that name.
func TestACrashAfterRecreatingATopicLosesNothing(t *testing.T) {
	for when, away := range map[string]bool{"while the node runs": false, "while it is away": true} {
		t.Run(when, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newRottingCluster(t, nil)
				r := c.replica(1)
				if err := r.Write(func() error { return r.Log().SetLogStartOffset(2) }); err != nil {
					t.Fatal(err)
				}
				pass(61 * time.Second)
				if away {
					c.halt(1)
				}
				c.commit(&metarecord.RemoveTopicRecord{TopicID: c.id})
				c.id = c.topic("a", 1, 1)
				c.written = nil
				if away {
					c.start(1)
				}
				for _, value := range []string{"x", "y", "z"} {
					c.write(value)
				}
				crashed := t.TempDir()
				if err := os.CopyFS(crashed, os.DirFS(c.dirs[1])); err != nil {
					t.Fatal(err)
				}
				c.halt(1)
				c.dirs[1] = crashed
				c.start(1)
				r = c.replica(1)
				if start, lost := r.Log().LogStartOffset(), r.Activity.LastTruncation.Load(); start != 0 || lost != nil {
					t.Errorf("got the log start %d and the loss %+v, want 0 and none", start, lost)
				}
				c.await(1, c.written)
			})
		})
	}
}

// A mirror's log is cut below its start to be copied again, and so is a follower's whose leader has missed a trim.
func TestACrashAfterACutBelowTheStartLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newRottingCluster(t, nil)
		r := c.replica(2)
		if err := r.Write(func() error { return r.Log().SetLogStartOffset(2) }); err != nil {
			t.Fatal(err)
		}
		pass(61 * time.Second)
		crashed := t.TempDir()
		err := r.Write(func() error { return errors.Join(r.Log().TruncateTo(0), os.CopyFS(crashed, os.DirFS(c.dirs[2]))) })
		if err != nil {
			t.Fatal(err)
		}
		c.halt(2)
		c.dirs[2] = crashed
		c.start(2)
		if start := c.replica(2).Log().LogStartOffset(); start != 0 {
			t.Errorf("got the log start %d, want 0", start)
		}
		c.await(2, c.written)
	})
}
