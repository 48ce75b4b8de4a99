package controllerd_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"chancery.example/chancery.git/controllerd"
)

// TestDamagedFolder starts a controller on copies of a folder with one flipped bit or one shortened file. Each start must name the
// runbook, or have all the metadata. CHANCERY_DAMAGE_SEEDS sets how many places of each file are tried.
func TestDamagedFolder(t *testing.T) {
	t.Parallel()
	const topics = 30
	c := newCluster(t, 1)
	c.configs[0].Properties = map[string]string{"metadata.log.max.record.bytes.between.snapshots": "2048"}
	c.startAll()
	n := c.startNode(1)
	for i := range topics {
		createTopic(c, fmt.Sprint("topic-", i), 1, 1)
	}
	clusterID := c.controllers[0].ClusterID()
	if err := n.follower.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	c.stopAll()
	seeds, _ := strconv.Atoi(os.Getenv("CHANCERY_DAMAGE_SEEDS"))
	for _, pattern := range []string{"meta.properties", "quorum/member/snap/db", "quorum/member/wal/*.wal", "__cluster_metadata-0/*.log"} {
		names, _ := filepath.Glob(filepath.Join(c.configs[0].Dir, pattern))
		if len(names) == 0 {
			t.Fatalf("got no file %s", pattern)
		}
		refused := 0
		for seed := range uint64(max(seeds, 6)) {
			config := c.configs[0]
			config.Dir = t.TempDir()
			if err := os.CopyFS(config.Dir, os.DirFS(c.configs[0].Dir)); err != nil {
				t.Fatal(err)
			}
			how := damage(t, filepath.Join(config.Dir, strings.TrimPrefix(names[0], c.configs[0].Dir)), seed)
			switch gotID, gotTopics, err := startOn(t.Context(), c, config); {
			case err != nil && strings.Contains(err.Error(), "docs/runbooks/controller-disk-lost.md"):
				refused++
			case err != nil || gotID != clusterID || gotTopics != topics:
				t.Errorf("%s, %s: got cluster %s, %d topics and %v; want %s and %d, or the runbook",
					pattern, how, gotID, gotTopics, err, clusterID, topics)
			}
			_ = os.RemoveAll(config.Dir) // Or else at the end of the test.
		}
		t.Logf("%s: %d starts refused", pattern, refused)
	}
}

// damage changes a file at a byte that is not zero, since most of etcd's files is unused.
func damage(t *testing.T, name string, seed uint64) (how string) {
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	random := rand.New(rand.NewPCG(seed, 1))
	used := len(bytes.TrimRight(data, "\x00"))
	at := random.IntN(used)
	for data[at] == 0 {
		at = random.IntN(used)
	}
	if seed%6 == 0 {
		data = data[:at]
		how = fmt.Sprint("cut at ", at)
	} else {
		data[at] ^= 1 << random.IntN(8)
		how = fmt.Sprint("a bit flipped at ", at)
	}
	if err := os.WriteFile(name, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return how
}

func startOn(ctx context.Context, c *cluster, config controllerd.Config) (clusterID string, topics int, err error) {
	deps := controllerd.Deps{Registrar: c.local.Channel("controller-1"), Dialer: c.dialer, Logger: slog.New(slog.DiscardHandler)}
	s, err := controllerd.New(config, deps)
	if err == nil {
		err = s.Start(ctx)
	}
	if err != nil {
		return "", 0, err
	}
	defer func() { err = errors.Join(err, s.Stop(ctx)) }()
	saved, err := s.Backup(ctx)
	if err != nil {
		return "", 0, err
	}
	image, err := saved.Image()
	if err != nil {
		return "", 0, err
	}
	return image.ClusterID(), image.TopicCount(), nil
}
