package replicas

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

const (
	smallSegments = "internal.segment.bytes=1600"
	// shortTombstones is only for the standby. The source must keep them until they are copied.
	shortTombstones = "delete.retention.ms=500"
)

// world is the cluster under test, which is also the standby of a source.
type world struct {
	*site
	// source is nil after the failover.
	source *site
	// tenant is a client of the tenant that reads the shared topics.
	tenant *kgo.Client
	topics []*topic
	// numbers lists the partitions that each topic has.
	numbers []int32
	// follower is the node with the second replica of every partition, and spare has none.
	follower, spare int32
}

func startWorld(t *testing.T, partitions int) *world {
	key := filepath.Join(t.TempDir(), "key")
	testkit.Must(t, os.WriteFile(key, []byte(strings.Repeat("key", 16)), 0o600))
	w := &world{follower: 3, spare: 2, source: startSite(t, testkit.PlaygroundOptions{}, nil)}
	w.site = startSite(t, testkit.PlaygroundOptions{Tiering: 1, Mirroring: 1, Tenants: true}, map[string]string{
		"remote.log.storage.system.enable": "true", "remote.log.storage.manager.class.name": "dir", "rsm.config.dir.path": t.TempDir(),
		"remote.log.manager.task.interval.ms": "500", "remote.log.manager.task.retry.backoff.max.ms": "500",
		"rlmm.config.remote.log.metadata.topic.num.partitions": "2", "remote.log.metadata.index.segments": "4",
		"recovery.points.enable": "true", "recovery.points.key.file": key, "recovery.points.interval.ms": "3000",
		"mirroring.sync.interval.ms": "500", "mirroring.configs.interval.ms": "1000",
		"balancer.interval.ms": "500", "balancer.join.delay.ms": "0", "balancer.max.moves.per.node": "40",
	})
	for number := range int32(partitions) {
		w.numbers = append(w.numbers, number)
	}
	all := allTopics(partitions)
	w.create(having(all, func(t *topic) bool { return t.origin != restored }))
	w.restore(having(all, func(t *topic) bool { return t.origin == restored }))
	w.share()
	return w
}

func having(topics []*topic, test func(*topic) bool) []*topic {
	return slices.DeleteFunc(slices.Clone(topics), func(t *topic) bool { return !test(t) })
}

func (w *world) mirrors() []*topic {
	return having(w.topics, func(t *topic) bool { return t.origin == mirrored })
}

func setOf(topics []*topic, numbers []int32) (set kadm.TopicsSet) {
	for _, t := range topics {
		set.Add(t.name, numbers...)
	}
	return set
}

func (w *world) everything() kadm.TopicsSet { return setOf(w.topics, w.numbers) }

func (w *world) writtenAt(t *topic) *site {
	if t.origin == mirrored && w.source != nil {
		return w.source
	}
	return w.site
}

func (w *world) create(topics []*topic) {
	w.topics = topics
	for _, t := range topics {
		var configs []string
		if t.origin == produced {
			configs = append(configs, smallSegments, shortTombstones)
		}
		if t.compacts() {
			configs = append(configs, "cleanup.policy=compact")
		}
		w.writtenAt(t).CreateTopic(t.name, int32(len(w.numbers)), 1, configs...)
	}
	w.Runf("links create source --source %s --topics 'mirrored-.*' --replication-factor 1 -c %s -c %s", w.source.Bootstrap[0], smallSegments, shortTombstones)
	for range 3 {
		w.Must(w.write(wait.Context(w.t), w.numbers))
	}
	w.Run("mirrors list --link source --wait")
	w.awaitCommits()
	for _, t := range topics {
		if t.policy == tiered || t.policy == remoteOnly {
			w.SetTopicConfig(t.name, "remote.storage.enable", "true")
		}
		if t.policy == remoteOnly {
			w.SetTopicConfig(t.name, "local.retention.bytes", "1")
		}
	}
}

// awaitCommits waits until the markers of all transactions are written, and mirrored.
func (w *world) awaitCommits() {
	for _, t := range w.topics {
		wait.For(w.t, "the last markers of "+t.name, func() bool {
			stable := w.offsets(w.AdminClient.ListCommittedOffsets, t)
			return !slices.ContainsFunc(w.numbers, func(n int32) bool { return stable[n].Offset < t.partitions[n].end() })
		})
	}
}

func (w *world) restore(topics []*topic) {
	var point struct {
		Cut time.Time `json:"newest_atomic"`
	}
	since := time.Now()
	wait.Until(w.t, "a recovery point with all records", func() error {
		out := w.Shell().Run("chancery recovery status -o json 2>/dev/null")
		if json.Unmarshal([]byte(out), &point) != nil || !point.Cut.After(since) {
			return fmt.Errorf("got %s", out)
		}
		return nil
	})
	var restores errgroup.Group
	for _, t := range topics {
		for number, p := range t.original.partitions {
			t.partitions[number].records = slices.Clone(p.records)
		}
		command := exec.CommandContext(wait.Context(w.t), testkit.Binary(w.t), "topics", "restore", t.original.name, "--as", t.name,
			"--at", point.Cut.Format(time.RFC3339Nano), "--execute", "-b", w.Bootstrap[0])
		command.Env = w.Shell().Env
		restores.Go(func() error {
			if out, err := command.CombinedOutput(); err != nil {
				return fmt.Errorf("restore %s: %w\n%s", t.name, err, out)
			}
			return nil
		})
	}
	w.Must(restores.Wait())
	w.topics = append(w.topics, topics...)
}

func (w *world) share() {
	settings := testkit.Onboard(w.t, w.Bootstrap[0], "globex")
	login := regexp.MustCompile(`username="(.*?)" password="(.*?)"`).FindStringSubmatch(string(settings))
	if login == nil {
		w.t.Fatalf("got %s, want the settings of a login", settings)
	}
	w.tenant = w.NewClient(kgo.SeedBrokers(w.Process("gateway-1").Addresses["kafka-tenants"]),
		kgo.SASL(scram.Auth{User: login[1], Pass: login[2]}.AsSha512Mechanism()))
	for _, t := range w.topics {
		if t.shared {
			w.Runf("tenants share %s --with globex", t.name)
		}
	}
}

// makeHistory adds the other nodes, gives partition 0 of each topic several leader epochs, and tiers the once compacted topics.
func (w *world) makeHistory() {
	first := w.numbers[:1]
	w.source.AddStorage("")
	w.AddStorage("")
	w.AddStorage("")
	for _, replicas := range [][]int32{{w.spare, home}, {home, w.spare}} {
		w.assign(setOf(w.topics, first), replicas...)
		w.source.assign(setOf(w.mirrors(), first), replicas...)
		w.Must(w.write(wait.Context(w.t), first))
	}
	w.age(w.numbers)
	// These followers copy compacted logs, so their epochs begin later than the leaders'.
	w.assign(w.everything(), home, w.follower)
	switching := having(w.topics, func(t *topic) bool { return t.policy == onceCompacted })
	for _, t := range switching {
		w.writtenAt(t).SetTopicConfig(t.name, "cleanup.policy", "delete")
		wait.For(w.t, "the policy of "+t.name, func() bool { return w.TopicConfig(t.name, "cleanup.policy") == "delete" })
		w.SetTopicConfig(t.name, "remote.storage.enable", "true")
		for number := range t.partitions {
			t.partitions[number].compactedBelow = t.partitions[number].end()
		}
	}
}
