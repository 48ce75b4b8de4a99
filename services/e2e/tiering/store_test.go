package tiering_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/tiered"
	"chancery.example/chancery.git/services/testkit/wait"
)

// storeFaults are what one of five requests to the store gets.
var storeFaults = []s3.Fault{
	{Status: 503, Code: "SlowDown"}, {Status: 500, Code: "InternalError"}, {Status: 400, Code: "ExpiredToken"}, {ResetBefore: true},
	{ResetAfter: true}, {CutAfter: 200_000}, {FlipAt: 100_000}, {ShortBy: 1000}, {FirstByteDelay: 100 * time.Millisecond},
}

// TestTieringStoreFails copies to a store, and reads from it, that fails in every way, is unavailable for a while, and comes back. Whoever
// produces notices nothing; what was acknowledged is read back byte for byte; in the end the store has what the metadata says.
func TestTieringStoreFails(t *testing.T) {
	slots.Parallel(t)
	server := s3.Start(t, false)
	server.CreateBucket(t, "segments")
	proxy := s3.NewProxy(t, server.Endpoint)
	properties := map[string]string{
		"remote.log.storage.manager.class.name": "s3", "rsm.config.bucket": "segments", "rsm.config.endpoint": proxy.Endpoint,
		"rsm.config.region": s3.Region, "rsm.config.access.key": s3.AccessKey, "rsm.config.secret.key": s3.SecretKey,
		"rsm.config.request.timeout.ms": "2000", "rsm.config.read.stall.timeout.ms": "1000",
		// With so little memory most of what is read comes from the store.
		"rsm.config.cache.memory.bytes": "8388608",
	}
	maps.Copy(properties, tiered.Properties())
	a := testkit.StartAll(t, testkit.AllOptions{Properties: properties})
	bootstrap := []string{a.Bootstrap}
	const topic = "tiered-to-a-bad-store"
	tiered.CreateTopic(t, bootstrap, topic, 1, 1, nil)
	w := startTieredWriter(t, bootstrap, topic, 1)
	random := rand.New(rand.NewPCG(1, 2))
	proxy.Script(func(op string, _ *http.Request) s3.Fault {
		if random.IntN(5) > 0 {
			return s3.Fault{}
		}
		f := storeFaults[random.IntN(len(storeFaults))]
		if (f.CutAfter > 0 || f.FlipAt > 0 || f.ShortBy > 0) && op != "get" {
			return s3.Fault{}
		}
		return f
	})
	tiered.AwaitOffset(t, bootstrap, topic, 0, tiered.EarliestLocal, 1)

	proxy.Down(true)
	w.await(w.count()+400, "acknowledgements while the store is away")
	uploaded := tiered.OffsetAt(t, bootstrap, topic, 0, tiered.LatestTiered)
	proxy.Down(false)
	tiered.AwaitOffset(t, bootstrap, topic, 0, tiered.LatestTiered, uploaded+400)

	w.end()
	w.read(bootstrap, 0, tiered.OffsetAt(t, bootstrap, topic, 0, tiered.Latest))
	proxy.Script(nil)
	for _, args := range [][]string{{"--repair", "--older-than", "0s"}, nil} {
		args = append([]string{"tiering", "fsck", "--admin", a.Admin}, args...)
		testkit.Run(t, args...)
	}
	t.Logf("%d records, %d requests to the store", w.count(), proxy.Requests(""))
}

// TestBadObjects has a consumer without backoff on each kind of bad object. Another topic is copied and read meanwhile, and the
// store sees only a few requests for the bad objects.
func TestBadObjects(t *testing.T) {
	slots.Parallel(t)
	server := s3.Start(t, false)
	server.CreateBucket(t, "segments")
	proxy := s3.NewProxy(t, server.Endpoint)
	properties := map[string]string{
		"remote.log.storage.manager.class.name": "s3", "rsm.config.bucket": "segments", "rsm.config.endpoint": proxy.Endpoint,
		"rsm.config.region": s3.Region, "rsm.config.access.key": s3.AccessKey, "rsm.config.secret.key": s3.SecretKey,
	}
	maps.Copy(properties, tiered.Properties())
	a := testkit.StartAll(t, testkit.AllOptions{Properties: properties})
	b := []string{a.Bootstrap}
	faults := []s3.Fault{ // by partition; the name is the reason in the status
		{Name: "not_found", Status: 404, Code: "NoSuchKey"}, {Name: "credentials", Status: 403, Code: "AccessDenied"},
		{Name: "rejected", Status: 403, Code: "InvalidObjectState"}, {Name: "corrupt", FlipAt: 20_000},
		{Name: "transient", Status: 500, Code: "InternalError"}, {Name: "transient", ResetBefore: true},
	}
	tiered.CreateTopic(t, b, "bad", int32(len(faults)), 1, nil)
	for p := range int32(len(faults)) {
		tiered.Fill(t, b, "bad", p, 0, 200)
	}
	for p := range int32(len(faults)) {
		tiered.AwaitOffset(t, b, "bad", p, tiered.EarliestLocal, 200)
	}
	byName := map[string]s3.Fault{}
	for _, object := range tiered.RemoteObjects(t, server.Root) {
		p, _ := strconv.Atoi(filepath.Base(filepath.Dir(object)))
		byName[filepath.Base(object)] = faults[p]
	}
	var requests, fetches atomic.Int64
	proxy.Script(func(_ string, r *http.Request) s3.Fault {
		fault, bad := byName[filepath.Base(r.URL.Path)]
		if bad {
			requests.Add(1)
		}
		return fault
	})
	topics, err := testkit.AdminOf(t, b).ListTopics(t.Context(), "bad")
	if err != nil {
		t.Fatal(err)
	}
	var consumers sync.WaitGroup
	defer consumers.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	began := time.Now()
	for p := range int32(len(faults)) {
		cl := testkit.ClientOf(t, b)
		req := kmsg.NewPtrFetchRequest()
		from := kmsg.NewFetchRequestTopicPartition()
		from.Partition = p
		from.PartitionMaxBytes = 1 << 20
		req.MaxWaitMillis = 10
		req.MinBytes = 1
		req.Topics = []kmsg.FetchRequestTopic{{Topic: "bad", TopicID: topics["bad"].ID, Partitions: []kmsg.FetchRequestTopicPartition{from}}}
		consumers.Go(func() {
			for ctx.Err() == nil {
				if _, err := req.RequestWith(ctx, cl); err == nil {
					fetches.Add(1)
				}
			}
		})
	}
	wait.Within(ctx, t, "the status to name each bad segment", func() (bool, error) {
		out, err := exec.CommandContext(ctx, testkit.Binary(t), "tiering", "status", "--admin", a.Admin).CombinedOutput()
		for p, f := range faults {
			if line := regexp.MustCompile(fmt.Sprintf(`bad-%d offsets 0-\d+ cannot be read \(%s\)`, p, f.Name)); !line.Match(out) {
				return false, fmt.Errorf("got %q, want a line %s", out, line)
			}
		}
		return true, err
	})
	tiered.CreateTopic(t, b, "good", 1, 1, nil)
	tiered.Fill(t, b, "good", 0, 0, 2200)
	tiered.AwaitOffset(t, b, "good", 0, tiered.EarliestLocal, 2200)
	tiered.ReadFrom(t, b, "good", 0, 0, 2200)
	// The bound grows with the time taken, so a slow machine cannot exceed it.
	if limit := int64(len(faults)) * (60 + 2*int64(time.Since(began).Seconds())); requests.Load() > limit {
		t.Errorf("%d requests for bad objects, want at most %d", requests.Load(), limit)
	}
	t.Logf("%d fetches caused %d requests in %s", fetches.Load(), requests.Load(), time.Since(began))
}

// TestProxyBeforeTheStore has a proxy answer in the store's place during a check, and then let the first read trickle.
func TestProxyBeforeTheStore(t *testing.T) {
	slots.Parallel(t)
	proxy := s3.NewProxy(t, s3.NewSimulated(t, s3.Latency{}).Endpoint)
	properties := map[string]string{
		"remote.log.storage.manager.class.name": "s3", "rsm.config.bucket": "segments", "rsm.config.endpoint": proxy.Endpoint,
		"rsm.config.region": s3.Region, "rsm.config.access.key": s3.AccessKey, "rsm.config.secret.key": s3.SecretKey,
	}
	maps.Copy(properties, tiered.Properties())
	a := testkit.StartAll(t, testkit.AllOptions{Properties: properties})
	b := []string{a.Bootstrap}
	tiered.CreateTopic(t, b, "archive", 1, 1, nil)
	tiered.Fill(t, b, "archive", 0, 0, 200)
	tiered.AwaitOffset(t, b, "archive", 0, tiered.EarliestLocal, 200)

	proxy.Script(func(op string, _ *http.Request) s3.Fault {
		if op == "get" {
			return s3.Fault{Status: http.StatusNotFound, Page: "404 page not found"}
		}
		return s3.Fault{}
	})
	out, err := exec.CommandContext(t.Context(), testkit.Binary(t), "tiering", "fsck", "--admin", a.Admin, "--verify", "--forget-damaged").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "not from an S3 store") {
		t.Fatalf("fsck: got %v and\n%s\nwant a failure that blames the proxy", err, out)
	}

	var trickled atomic.Bool
	proxy.Script(func(_ string, r *http.Request) s3.Fault {
		if strings.HasPrefix(r.Header.Get("Range"), "bytes=0-") && !trickled.Swap(true) {
			return s3.Fault{BytesPerSecond: 10}
		}
		return s3.Fault{}
	})
	tiered.ReadFrom(t, b, "archive", 0, 0, 200)
}

// TestRenewedKeysInAFileOfSecrets starts with a wrong secret in the file that a setting refers to, and corrects it without a restart.
func TestRenewedKeysInAFileOfSecrets(t *testing.T) {
	slots.Parallel(t)
	server := s3.Start(t, false)
	server.CreateBucket(t, "segments")
	for _, client := range []string{"s3", "minio"} {
		t.Run(client, func(t *testing.T) {
			proxy := s3.NewProxy(t, server.Endpoint)
			file := filepath.Join(t.TempDir(), "secrets.properties")
			testkit.Must(t, os.WriteFile(file, []byte("secret=former\n"), 0o600))
			properties := map[string]string{
				"remote.log.storage.manager.class.name": client, "rsm.config.bucket": "segments", "rsm.config.endpoint": proxy.Endpoint,
				"rsm.config.region": s3.Region, "rsm.config.access.key": s3.AccessKey, "rsm.config.secret.key": "${file:" + file + ":secret}",
				"config.providers": "file",
			}
			maps.Copy(properties, tiered.Properties())
			bootstrap := []string{testkit.StartAll(t, testkit.AllOptions{Properties: properties}).Bootstrap}
			tiered.CreateTopic(t, bootstrap, "orders", 1, 1, nil)
			tiered.Fill(t, bootstrap, "orders", 0, 0, 10)
			wait.For(t, "a request with the former secret", func() bool { return proxy.Requests("") > 0 })
			testkit.Must(t, os.WriteFile(file, []byte("secret="+s3.SecretKey+" \r\n"), 0o600))
			tiered.AwaitOffset(t, bootstrap, "orders", 0, tiered.EarliestLocal, 10)
		})
	}
}
