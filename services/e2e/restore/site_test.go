package restore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	minio "github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/services/testkit/wait"
)

const interval = time.Second

// bucket is a prefix in an S3 server, behind a proxy that counts requests. CHANCERY_TEST_STORE names another server than versitygw.
type bucket struct {
	t        testing.TB
	settings map[string]string
	upstream string
	client   *minio.Client
}

func newBucket(t testing.TB) *bucket {
	given := s3.External(t)
	if len(given) == 0 {
		server := s3.Start(t, false)
		server.CreateBucket(t, "points")
		given = map[string]string{"endpoint": server.Endpoint, "bucket": "points", "access.key": s3.AccessKey, "secret.key": s3.SecretKey}
	}
	return bucketOf(t, given)
}

// bucketOf uses the client of S3 in CHANCERY_TEST_CLIENT, if that is set.
func bucketOf(t testing.TB, given map[string]string) *bucket {
	b := &bucket{t: t, upstream: given["endpoint"], settings: map[string]string{
		"recovery.points.enable": "true", "recovery.points.interval.ms": fmt.Sprint(interval.Milliseconds()),
		"recovery.points.key.file": keyFile(t), "recovery.points.hold.max.ms": "3000",
		"remote.log.storage.system.enable": "true", "remote.log.storage.manager.class.name": cmp.Or(os.Getenv("CHANCERY_TEST_CLIENT"), "s3"),
		"rsm.config.prefix": rand.Text(), "rsm.config.region": s3.Region,
		"remote.log.manager.task.interval.ms": "200", "remote.log.manager.task.retry.backoff.max.ms": "500",
		"log.initial.task.delay.ms": "0", "log.retention.check.interval.ms": "300", "log.cleaner.backoff.ms": "300",
		"log.segment.delete.delay.ms": "100", "auto.create.topics.enable": "false", "console.listeners": "", "shutdown.delay.ms": "0",
		"offsets.topic.num.partitions": "2", "transaction.state.log.num.partitions": "4", "share.coordinator.state.topic.num.partitions": "2",
		"rlmm.config.remote.log.metadata.topic.num.partitions": "2",
		"broker.heartbeat.interval.ms":                         "500", "broker.session.timeout.ms": "6000",
		"group.share.heartbeat.interval.ms": "200", "group.share.min.heartbeat.interval.ms": "200", "group.share.assignment.interval.ms": "0",
	}}
	for key, value := range given {
		b.settings["rsm.config."+key] = value
	}
	var err error
	b.client, err = minio.New(strings.TrimPrefix(b.upstream, "http://"), &minio.Options{
		Creds: credentials.NewStaticV4(given["access.key"], given["secret.key"], ""), Region: s3.Region,
	})
	testkit.Must(t, err)
	return b
}

func keyFile(t testing.TB) string {
	path := filepath.Join(t.TempDir(), "keys")
	testkit.Must(t, os.WriteFile(path, []byte(rand.Text()+rand.Text()+"\n"), 0o600))
	return path
}

// objects returns the objects whose keys have a part.
func (b *bucket) objects(part string) (objects []minio.ObjectInfo) {
	options := minio.ListObjectsOptions{Prefix: b.settings["rsm.config.prefix"] + "/", Recursive: true}
	for o := range b.client.ListObjects(b.t.Context(), b.settings["rsm.config.bucket"], options) {
		testkit.Must(b.t, o.Err)
		if strings.Contains(o.Key, part) {
			objects = append(objects, o)
		}
	}
	return objects
}

// read returns nil for an object that has just been deleted.
func (b *bucket) read(key string) []byte {
	body, err := b.client.GetObject(b.t.Context(), b.settings["rsm.config.bucket"], key, minio.GetObjectOptions{})
	testkit.Must(b.t, err)
	defer body.Close()
	data, _ := io.ReadAll(body)
	return data
}

func (b *bucket) write(key string, data []byte) {
	_, err := b.client.PutObject(b.t.Context(), b.settings["rsm.config.bucket"], key, bytes.NewReader(data), int64(len(data)), minio.PutObjectOptions{})
	testkit.Must(b.t, err)
}

func (b *bucket) remove(key string) {
	testkit.Must(b.t, b.client.RemoveObject(b.t.Context(), b.settings["rsm.config.bucket"], key, minio.RemoveObjectOptions{}))
}

// holding returns the keys of the objects that have a text.
func (b *bucket) holding(text string) (keys []string) {
	for _, o := range b.objects("") {
		if bytes.Contains(b.read(o.Key), []byte(text)) {
			keys = append(keys, o.Key)
		}
	}
	return keys
}

// door is one cluster's way to the bucket.
type door struct {
	*s3.Proxy
	// readOnly refuses changes as a store does for such credentials. failing fails every third request. stuckPacks answers
	// no read of a pack, and slowLists delays each listing.
	readOnly, failing, noDeletes, stuckPacks, slowLists atomic.Bool
	// full refuses uploads as a store without room does.
	full atomic.Bool

	mu       sync.Mutex
	requests []string
}

// count returns how many requests have matched a pattern, as "OPERATION PATH RANGE".
func (d *door) count(pattern string) (n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	matches := regexp.MustCompile(pattern)
	for _, request := range d.requests {
		if matches.MatchString(request) {
			n++
		}
	}
	return n
}

const changes = `^(put|delete|create_upload|abort_upload) `

// open returns a new way, and the settings of a cluster that takes it. More settings are key=value.
func (b *bucket) open(more ...string) (*door, map[string]string) {
	d := &door{Proxy: s3.NewProxy(b.t, b.upstream)}
	d.Script(func(op string, r *http.Request) s3.Fault {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.requests = append(d.requests, op+" "+r.URL.Path+" "+r.Header.Get("Range"))
		switch {
		case d.readOnly.Load() && op != "get" && op != "head" && op != "list", d.noDeletes.Load() && op == "delete":
			return s3.Fault{Status: http.StatusForbidden, Code: "AccessDenied"}
		case d.full.Load() && (op == "put" || op == "create_upload"):
			return s3.Fault{Status: http.StatusInsufficientStorage, Code: "XMinioStorageFull"}
		case d.stuckPacks.Load() && op == "get" && strings.Contains(r.URL.Path, "/packs/"):
			return s3.Fault{Hang: true}
		case d.slowLists.Load() && op == "list":
			return s3.Fault{FirstByteDelay: interval / 2}
		case d.failing.Load() && len(d.requests)%3 == 0:
			return s3.Fault{Status: http.StatusServiceUnavailable, Code: "SlowDown"}
		}
		return s3.Fault{}
	})
	settings := maps.Clone(b.settings)
	settings["rsm.config.endpoint"] = d.Endpoint
	for _, setting := range more {
		key, value, _ := strings.Cut(setting, "=")
		settings[key] = value
	}
	return d, settings
}

// site is a cluster as one of its users sees it.
type site struct {
	*testkit.Cluster
	t         testing.TB
	bootstrap []string
}

func siteAt(t testing.TB, bootstrap ...string) *site {
	connected := testkit.Connect(t, bootstrap,
		kgo.MetadataMinAge(20*time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.FetchMaxWait(50*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }), kgo.RequestRetries(1000), kgo.UnknownTopicRetries(-1))
	return &site{Cluster: connected, t: t, bootstrap: bootstrap}
}

// single starts a cluster of one process.
func (b *bucket) single(more ...string) (*site, *door, *testkit.All) {
	d, settings := b.open(more...)
	all := testkit.StartAll(b.t, testkit.AllOptions{Properties: settings})
	return siteAt(b.t, all.Bootstrap), d, all
}

// replicated starts a cluster of separate processes, whose topics have three replicas as with the Helm chart.
func (b *bucket) replicated(shape testkit.PlaygroundOptions, more ...string) (*site, *door, *testkit.Playground) {
	d, settings := b.open(append(more, "default.replication.factor=3", "min.insync.replicas=2")...)
	shape.Properties = settings
	shape.Controllers = 1
	shape.NoNodePorts = true
	p := testkit.StartPlayground(b.t, shape)
	return siteAt(b.t, p.Bootstrap...), d, p
}

func (s *site) try(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, testkit.Binary(s.t), args...)
	cmd.Env = []string{"HOME=" + s.t.TempDir(), "CHANCERY_BOOTSTRAP_SERVER=" + strings.Join(s.bootstrap, ",")}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (s *site) run(args ...string) string {
	s.t.Helper()
	out, err := s.try(args...)
	if err != nil {
		s.t.Fatalf("chancery %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// refuses wants a command to fail with some texts, and returns what it has printed.
func (s *site) refuses(args []string, texts ...string) string {
	s.t.Helper()
	out, err := s.try(args...)
	for _, text := range texts {
		if err == nil || !strings.Contains(out, text) {
			s.t.Fatalf("chancery %s: got %v and %q, want a failure with %q", strings.Join(args, " "), err, out, text)
		}
	}
	return out
}

func (s *site) state() report.RecoveryState {
	result, _ := report.Recovery.Get(s.t.Context(), s.Client, report.Query{})
	return cmp.Or(result.Rows...)
}

// awaitPoint waits for an atomic point that has all that has happened, and returns a time that selects it.
func (s *site) awaitPoint() string {
	s.t.Helper()
	var state report.RecoveryState
	since := time.Now()
	wait.Until(s.t, "a recovery point", func() error {
		state = s.state()
		if !state.NewestAtomic.After(since) {
			return fmt.Errorf("got %+v", state)
		}
		return nil
	})
	return state.NewestAtomic.Format(time.RFC3339Nano)
}

// tiered are the configs of a topic whose records soon are only remote.
var tiered = []string{"remote.storage.enable=true", "local.retention.ms=500", "segment.ms=300", "retention.ms=-1"}

var compacted = []string{"cleanup.policy=compact", "segment.ms=300", "min.cleanable.dirty.ratio=0.01", "delete.retention.ms=1000"}

func (s *site) create(topic string, partitions int32, configs ...string) {
	s.t.Helper()
	s.CreateTopic(topic, partitions, -1, configs...)
}

// write adds records to the first partition. Each is key=value, or the key of a tombstone.
func (s *site) write(topic string, records ...string) {
	s.t.Helper()
	var batch []*kgo.Record
	for _, r := range records {
		record := &kgo.Record{Topic: topic}
		key, value, hasValue := strings.Cut(r, "=")
		record.Key = []byte(key)
		if hasValue {
			record.Value = []byte(value)
		}
		batch = append(batch, record)
	}
	producer := s.NewClient()
	defer producer.Close()
	// Closing also fails a batch that is in flight, which the end of a context does not.
	defer time.AfterFunc(wait.DefaultLimit, producer.Close).Stop()
	testkit.Must(s.t, producer.ProduceSync(s.t.Context(), batch...).FirstErr())
}

// awaitRemote waits until a topic's records are only in the store.
func (s *site) awaitRemote(topic string) {
	s.t.Helper()
	wait.Until(s.t, topic+" to be remote", func() error {
		local, err := s.AdminClient.ListLocalLogStartOffsets(s.t.Context(), topic)
		ends, endErr := s.AdminClient.ListEndOffsets(s.t.Context(), topic)
		if err := errors.Join(err, endErr); err != nil || local[topic][0].Offset < ends[topic][0].Offset {
			return fmt.Errorf("got %v, %v and %w", local, ends, err)
		}
		return nil
	})
}

// read returns the committed records of a topic. No transaction may be open.
func (s *site) read(topic string) (records []*kgo.Record) {
	s.t.Helper()
	var starts, ends kadm.ListedOffsets
	wait.Until(s.t, "the offsets of "+topic, func() (err error) {
		var endErr error
		starts, err = s.AdminClient.ListStartOffsets(s.t.Context(), topic)
		ends, endErr = s.AdminClient.ListEndOffsets(s.t.Context(), topic)
		return errors.Join(err, endErr, starts.Error(), ends.Error())
	})
	details, err := s.AdminClient.ListTopics(s.t.Context(), topic)
	testkit.Must(s.t, err)
	for number := range int32(len(ends[topic])) {
		offset := starts[topic][number].Offset
		wait.Until(s.t, fmt.Sprintf("%s-%d to be read", topic, number), func() error {
			for offset < ends[topic][number].Offset {
				p := kmsg.NewFetchRequestTopicPartition()
				p.Partition = number
				p.FetchOffset = offset
				p.PartitionMaxBytes = 8 << 20
				req := kmsg.NewPtrFetchRequest()
				req.MaxWaitMillis = 500
				req.MinBytes = 1
				req.SessionEpoch = -1
				req.IsolationLevel = 1
				req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, TopicID: details[topic].ID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
				resp, err := req.RequestWith(s.t.Context(), s.Client.SeedBrokers()[0])
				if err != nil {
					return err
				}
				options := kgo.ProcessFetchPartitionOpts{Offset: offset, IsolationLevel: kgo.ReadCommitted(), Topic: topic, Partition: number}
				fetched, next := kgo.ProcessFetchPartition(options, &resp.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
				if fetched.Err != nil || next <= offset {
					return fmt.Errorf("at offset %d of %d: %w", offset, ends[topic][number].Offset, fetched.Err)
				}
				records = append(records, fetched.Records...)
				offset = next
			}
			return nil
		})
	}
	return records
}

// has wants a topic's records, each as OFFSET:key=value.
func (s *site) has(topic string, want ...string) {
	s.t.Helper()
	var got []string
	for _, r := range s.read(topic) {
		got = append(got, fmt.Sprintf("%d:%s=%s", r.Offset, r.Key, r.Value))
	}
	if !slices.Equal(got, want) {
		s.t.Fatalf("%s has %q, want %q", topic, got, want)
	}
}

// table returns the values of a compacted topic.
func (s *site) table(topic string) map[string]string {
	s.t.Helper()
	values := map[string]string{}
	for _, r := range s.read(topic) {
		values[string(r.Key)] = string(r.Value)
		if r.Value == nil {
			delete(values, string(r.Key))
		}
	}
	return values
}

// position returns a group's offset in a partition; 0 for none.
func (s *site) position(group, topic string, partition int32) int64 {
	s.t.Helper()
	offsets, err := s.AdminClient.FetchOffsets(kadm.RequireStable(s.t.Context()), group)
	if !errors.Is(err, kerr.GroupIDNotFound) {
		testkit.Must(s.t, err)
	}
	return offsets[topic][partition].At
}

// tenants gives the listeners of a playground's first zones to tenants, and returns their sites and prefixes.
func (s *site) tenants(p *testkit.Playground, names ...string) (sites []*site, prefixes []string) {
	for i, name := range names {
		zone := string(rune('a' + i))
		listener := "ZONE_" + strings.ToUpper(zone)
		for _, gateway := range p.Processes() {
			if gateway.Service == "gateway" && gateway.Zone == zone {
				p.SetProperty(gateway, "tenant.listener.names", listener)
				p.Stop(gateway.Name)
				p.Restart(gateway.Name)
			}
		}
		s.run("tenants", "create", name, "listeners="+listener)
		s.run("policies", "remove", "segment.ms", "--tenant", name)
		var described struct{ Configs map[string]string }
		testkit.Must(s.t, json.Unmarshal([]byte(s.run("tenants", "describe", name, "-o", "json")), &described))
		sites = append(sites, siteAt(s.t, p.ZoneBootstrap(zone)...))
		prefixes = append(prefixes, described.Configs["prefix"])
	}
	return sites, prefixes
}

// preview returns the arguments that preview a cluster's restore.
func (b *bucket) preview(more ...string) []string {
	_, settings := b.open(more...)
	args := []string{"controllerd", "preview-restore"}
	for key, value := range settings {
		args = append(args, "--set", key+"="+value)
	}
	return args
}

// checked returns the setting with which the runbook's check of a lost cluster ends. Its last points need not be atomic, and on a busy
// machine they can be so far apart that a restore does not go back by itself.
func (b *bucket) checked() string {
	out, err := (&site{t: b.t}).try(b.preview()...)
	_, rest, named := strings.Cut(out, "the newest one that is atomic is that of ")
	if err != nil && !named {
		b.t.Fatalf("the preview of the restore: %v\n%s", err, out)
	}
	at, _, _ := strings.Cut(rest, "\n")
	return "recovery.restore.at=" + at
}
