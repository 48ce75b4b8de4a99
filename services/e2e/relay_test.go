package e2e_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/e2e/clients"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/tiered"
	"chancery.example/chancery.git/services/testkit/wait"
)

const relayBucket = "segments"

// relayCluster is three zones with a store behind a proxy that can fail.
type relayCluster struct {
	*testkit.Playground
	t     *testing.T
	store *s3.Server
	proxy *s3.Proxy
}

// startRelayCluster starts a cluster that relays however little is written, and soon deletes its objects.
func startRelayCluster(t *testing.T, o testkit.PlaygroundOptions) *relayCluster {
	c := &relayCluster{t: t, store: s3.Start(t, false)}
	c.store.CreateBucket(t, relayBucket)
	c.proxy = s3.NewProxy(t, c.store.Endpoint)
	properties := map[string]string{
		"remote.log.storage.manager.class.name": "s3", "rsm.config.bucket": relayBucket, "rsm.config.endpoint": c.proxy.Endpoint,
		"rsm.config.region": s3.Region, "rsm.config.access.key": s3.AccessKey, "rsm.config.secret.key": s3.SecretKey,
		"relay.min.object.bytes": "0", "relay.linger.ms": "100", "relay.retention.ms": "5000",
		"offsets.topic.num.partitions": "4", "transaction.state.log.num.partitions": "4",
	}
	maps.Copy(properties, tiered.Properties())
	maps.Copy(properties, o.Properties)
	o.Zones = 3
	o.Tiering = max(o.Tiering, 3)
	o.NoNodePorts = true
	o.Properties = properties
	c.Playground = testkit.StartPlayground(t, o)
	return c
}

// sum adds up a metric over the processes whose names begin with a prefix.
func (c *relayCluster) sum(prefix, metric string) (sum int64) {
	c.t.Helper()
	for _, p := range c.Processes() {
		if strings.HasPrefix(p.Name, prefix) {
			sum += int64(testkit.ProcessMetric(c.t, p, regexp.QuoteMeta(metric)))
		}
	}
	return sum
}

func (c *relayCluster) offered(outcome string) int64 {
	return c.sum("gateway-", fmt.Sprintf("chancery_gateway_relay_bytes_total{outcome=%q}", outcome))
}

func (c *relayCluster) resolved() int64 {
	return c.sum("storage-", "chancery_storage_relay_bytes_total")
}

// objects returns the files of the relay's objects.
func (c *relayCluster) objects() (files []string) {
	filepath.WalkDir(c.store.File(relayBucket, "relay"), func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			files = append(files, path)
		}
		return nil
	})
	return files
}

// logOf returns the bytes of a replica's segments.
func (c *relayCluster) logOf(node int, topic string, partition int32) ([]byte, error) {
	segments, err := filepath.Glob(filepath.Join(c.Dir(), fmt.Sprintf("storage-%d", node), "data", fmt.Sprintf("%s-%d", topic, partition), "*.log"))
	var log []byte
	for _, name := range segments {
		data, readErr := os.ReadFile(name)
		log = append(log, data...)
		err = errors.Join(err, readErr)
	}
	return log, err
}

// awaitIdentical waits until the three replicas of each partition have the same bytes, and returns the size of one copy.
func (c *relayCluster) awaitIdentical(adm *kadm.Client, topics ...string) (size int64) {
	c.t.Helper()
	for k := range endOffsets(testkit.RecoveryContext(c.t), c.t, adm, topics...) {
		var logs [3][]byte
		wait.Within(testkit.RecoveryContext(c.t), c.t, fmt.Sprintf("identical replicas of %s", k), func() (ok bool, err error) {
			for i := range logs {
				logs[i], err = c.logOf(i+1, k.Topic, k.Index)
				if err != nil {
					return false, err
				}
			}
			return bytes.Equal(logs[0], logs[1]) && bytes.Equal(logs[0], logs[2]), fmt.Errorf("they have %d, %d and %d bytes", len(logs[0]), len(logs[1]), len(logs[2]))
		})
		size += int64(len(logs[0]))
	}
	return size
}

func (c *relayCluster) awaitNoObjects() {
	c.t.Helper()
	wait.Within(testkit.RecoveryContext(c.t), c.t, "the relay's objects to be deleted", func() (bool, error) {
		left := c.objects()
		return len(left) == 0, fmt.Errorf("%d are left", len(left))
	})
}

const relayPartitions, relayRecords = 3, 120

// relayValue is 4 KiB that compress to about half.
func relayValue(n int) []byte {
	random := rand.New(rand.NewPCG(uint64(n), 0))
	value := make([]byte, 4096)
	for i := range value {
		value[i] = 'a' + byte(random.IntN(16))
	}
	return value
}

// writeRelayed writes relayRecords to a topic, in three transactions if the client has a transactional id.
func writeRelayed(ctx context.Context, cl *kgo.Client, topic string) error {
	transactional := cl.OptValues(kgo.TransactionalID)[1] == true
	for part := range slices.Chunk(rand.Perm(relayRecords), relayRecords/3) {
		if transactional {
			if err := cl.BeginTransaction(); err != nil {
				return err
			}
		}
		var records []*kgo.Record
		for _, n := range part {
			records = append(records, &kgo.Record{Topic: topic, Partition: int32(n % relayPartitions), Key: fmt.Appendf(nil, "%d", n), Value: relayValue(n)})
		}
		if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return fmt.Errorf("%s: %w", topic, err)
		}
		if transactional {
			if err := cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
				return fmt.Errorf("%s: %w", topic, err)
			}
		}
	}
	return nil
}

// TestRelay writes every kind of batch from every zone. The records reach the other zones through the store alone, with one PUT and
// two GETs for each object, and the replicas are identical.
func TestRelay(t *testing.T) {
	slots.Parallel(t)
	// The timeout is long, so that a slow machine sends nothing directly.
	c := startRelayCluster(t, testkit.PlaygroundOptions{
		Controllers: 1, Coordinators: 1, Tiering: 4,
		Properties: map[string]string{"relay.timeout.ms": "15000", "relay.retention.ms": "8000", "rsm.config.storage.class": "STANDARD_IA"},
	})
	var objectPuts, objectGets atomic.Int32
	c.proxy.Script(func(op string, r *http.Request) s3.Fault {
		// In a slow run the first objects expire before the count. Deleting them takes GETs too, of listings and of single bytes.
		isForDeletion := r.URL.Query().Has("versions") || r.Header.Get("Range") == "bytes=0-0"
		if op == "get" && !isForDeletion {
			objectGets.Add(1)
		}
		if op == "put" && !strings.Contains(r.URL.Path, "/store.") { // That is the store's marker.
			objectPuts.Add(1)
		}
		if class := r.Header.Get("X-Amz-Storage-Class"); class != "" {
			t.Errorf("%s has the storage class %s, want the default", r.URL.Path, class)
		}
		return s3.Fault{}
	})
	ctx := testkit.RecoveryContext(t)
	adm := testkit.AdminOf(t, c.Bootstrap)
	type kind struct {
		configs map[string]*string
		opts    []kgo.Opt
	}
	kinds := map[string]kind{
		"compacted":     {configs: map[string]*string{"cleanup.policy": new("compact")}},
		"transactional": {opts: []kgo.Opt{kgo.TransactionalID("relayed")}},
		"plain":         {opts: []kgo.Opt{kgo.DisableIdempotentWrite()}},
	}
	for name, codec := range map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	} {
		for _, timestamps := range []string{"CreateTime", "LogAppendTime"} {
			kinds[name+"-"+timestamps] = kind{map[string]*string{"message.timestamp.type": &timestamps}, []kgo.Opt{kgo.ProducerBatchCompression(codec)}}
		}
	}
	write := func(kinds map[string]kind, relay string) (topics []string) {
		var writers errgroup.Group
		topics = slices.Sorted(maps.Keys(kinds))
		for i, topic := range topics {
			configs := map[string]*string{"relay.enable": &relay}
			maps.Copy(configs, kinds[topic].configs)
			testkit.CreateTopics(ctx, t, adm, relayPartitions, 3, configs, topic)
			cl := testkit.ClientOf(t, c.ZoneBootstrap(string(rune('a'+i%3))), append(kinds[topic].opts,
				kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProduceRequestTimeout(testkit.RecoveryTime), kgo.MetadataMinAge(testkit.QuickMetadata))...)
			writers.Go(func() error { return writeRelayed(ctx, cl, topic) })
		}
		if err := writers.Wait(); err != nil {
			t.Fatal(err)
		}
		return topics
	}

	c.awaitIdentical(adm, write(map[string]kind{"direct": {}}, "false")...)
	if puts := c.proxy.Requests("put"); puts != 0 {
		t.Errorf("got %d PUTs for a topic without the relay, want none", puts)
	}

	topics := write(kinds, "true")
	// Comparing the replicas can take longer than the objects live.
	if len(c.objects()) == 0 {
		t.Error("the store has no relay object")
	}
	size := c.awaitIdentical(adm, topics...)
	stored := c.offered("stored")
	resolved := c.resolved()
	// Only transaction markers are sent directly. The replica in the gateway's zone needs the relay if it follows.
	if stored < size*99/100 || resolved < 2*stored || resolved > 3*stored {
		t.Errorf("the logs have %d bytes, %d went into the store and nodes took %d from the relay; want all, and two to three times that", size, stored, resolved)
	}
	if puts, gets := objectPuts.Load(), objectGets.Load(); puts == 0 || gets != 2*puts {
		t.Errorf("got %d PUTs and %d GETs, want two GETs for each PUT", puts, gets)
	}
	tiered.CheckStore(t, c.Playground)

	// Followers need the leader's own bytes of a batch that it has recompressed.
	recompressed := write(map[string]kind{"recompressed": {configs: map[string]*string{"compression.type": new("zstd")}}}, "true")
	c.awaitIdentical(adm, recompressed...)

	topics = append(topics, recompressed...)
	reads := 0
	err := clients.Franz{}.ReadAll(ctx, c.Bootstrap, topics, relayPartitions, func(r clients.Consumed) bool {
		var n int
		if _, err := fmt.Sscan(string(r.Key), &n); err != nil || !bytes.Equal(r.Value, relayValue(n)) {
			t.Errorf("%s-%d offset %d has the key %q and another value than was written", r.Topic, r.Partition, r.Offset, r.Key)
		}
		reads++
		return reads < len(topics)*relayRecords
	})
	if err != nil {
		t.Errorf("after %d records: %v", reads, err)
	}
	c.Kill("tiering-2") // Its objects are deleted by the others.
	c.awaitNoObjects()
}
