//go:build jvm

package jvm

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

const jobsTopic = "jobs"

var allTenants = []string{"acme", "globex", "initech"}

// applications are the tenants' programs: acme writes lines and counts them with Streams, globex reads those lines as a shared topic,
// and initech has a queue of jobs. No value repeats, so that a repetition cannot hide one that is skipped.
type applications struct {
	t     *testing.T
	pair  *standbyPair
	tools *tools
	// at and stops are by tenant.
	at    map[string]*platform
	stops map[string]func()

	mu     sync.Mutex
	serial int
	// exact marks the values that are written from now on. No failover comes after them, so they must be processed once.
	exact, draining bool
	acknowledged    []string
	// delivered has what the reader and the queue have got. committed is the part of it that the reader has committed.
	delivered, committed map[string]bool
	repeated             []string
}

func newApplications(pair *standbyPair, k *tools) *applications {
	return &applications{
		t: pair.t, pair: pair, tools: k, at: map[string]*platform{}, stops: map[string]func(){},
		delivered: map[string]bool{}, committed: map[string]bool{},
	}
}

func (a *applications) client(tenant string, options ...kgo.Opt) *kgo.Client {
	authorities, err := os.ReadFile(a.pair.authorities)
	testkit.Must(a.t, err)
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(authorities)
	login := scram.Auth{User: "@" + tenant + "/app", Pass: passwordOf(tenant, "app")}
	client, err := kgo.NewClient(append(options,
		kgo.SeedBrokers(a.at[tenant].tenants), kgo.DialTLSConfig(&tls.Config{RootCAs: trusted}), kgo.SASL(login.AsSha512Mechanism()))...)
	testkit.Must(a.t, err)
	return client
}

// start gives the programs nothing new but the address.
func (a *applications) start(at *platform, tenants ...string) {
	for _, tenant := range tenants {
		a.at[tenant] = at
		ctx, cancel := context.WithCancel(a.t.Context())
		var running sync.WaitGroup
		run := func(program func(context.Context, *kgo.Client), options ...kgo.Opt) {
			client := a.client(tenant, append(options, kgo.WithContext(ctx))...)
			context.AfterFunc(ctx, client.Close)
			running.Go(func() { program(ctx, client) })
		}
		var streams *program
		switch tenant {
		case "acme":
			run(a.write, kgo.DefaultProduceTopic(linesTopic))
			streams = a.tools.start(a.t, "WordCount", at.tenants, "word-count", a.t.TempDir(), "classic", "2", a.pair.settingsOf(tenant, "app"))
		case "globex":
			run(a.read, kgo.ConsumeTopics(linesTopic), kgo.ConsumerGroup("audit"), kgo.DisableAutoCommit(), kgo.SessionTimeout(6*time.Second))
		default:
			run(a.write, kgo.DefaultProduceTopic(jobsTopic))
			run(a.work, kgo.ConsumeTopics(jobsTopic), kgo.ShareGroup("workers"))
		}
		a.stops[tenant] = func() {
			cancel()
			running.Wait()
			if streams != nil {
				streams.kill(a.t)
			}
		}
	}
}

// stop ends the programs as a crash would.
func (a *applications) stop(tenants ...string) {
	for _, tenant := range tenants {
		a.stops[tenant]()
	}
}

func (a *applications) locked(do func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	do()
}

func (a *applications) beginExact() { a.locked(func() { a.exact = true }) }

func isExact(value string) bool { return strings.HasSuffix(value, "-true") }

func (a *applications) write(ctx context.Context, client *kgo.Client) {
	tick := time.NewTicker(lineInterval)
	defer tick.Stop()
	for range tick.C {
		var value []byte
		a.locked(func() {
			a.serial++
			if !a.draining {
				value = fmt.Appendf(nil, "%s-%d-%t", client.OptValue(kgo.DefaultProduceTopic), a.serial, a.exact)
			}
		})
		if value == nil || ctx.Err() != nil {
			return
		}
		if client.ProduceSync(ctx, &kgo.Record{Key: value, Value: value}).FirstErr() == nil {
			a.locked(func() { a.acknowledged = append(a.acknowledged, string(value)) })
		}
	}
}

func (a *applications) poll(ctx context.Context, client *kgo.Client) []*kgo.Record {
	records := client.PollFetches(ctx).Records()
	a.locked(func() {
		for _, r := range records {
			value := string(r.Value)
			a.delivered[value] = true
			if a.committed[value] && isExact(value) {
				a.repeated = append(a.repeated, value)
			}
		}
	})
	return records
}

func (a *applications) read(ctx context.Context, client *kgo.Client) {
	for ctx.Err() == nil {
		records := a.poll(ctx, client)
		if client.CommitRecords(ctx, records...) != nil {
			continue
		}
		a.locked(func() {
			for _, r := range records {
				a.committed[string(r.Value)] = true
			}
		})
	}
}

func (a *applications) work(ctx context.Context, client *kgo.Client) {
	for ctx.Err() == nil {
		for _, r := range a.poll(ctx, client) {
			r.Ack(kgo.AckAccept)
		}
	}
}

// values returns a tenant's topic as it is committed now, with the values by their keys.
func (a *applications) values(tenant, topic string) map[string][]string {
	client := a.client(tenant, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	defer client.Close()
	ctx := wait.Context(a.t)
	ends, err := kadm.NewClient(client).ListCommittedOffsets(ctx, topic)
	testkit.Must(a.t, err)
	testkit.Must(a.t, ends.Error())
	values := map[string][]string{}
	next := map[int32]int64{}
	for partition, end := range ends[topic] {
		for next[partition] < end.Offset {
			fetches := client.PollFetches(ctx)
			testkit.Must(a.t, fetches.Err())
			for _, r := range fetches.Records() {
				next[r.Partition] = r.Offset + 1
				if !r.Attrs.IsControl() {
					values[string(r.Key)] = append(values[string(r.Key)], string(r.Value))
				}
			}
		}
	}
	return values
}

// awaitProgress waits until each program has processed something that is written from now on.
func (a *applications) awaitProgress() {
	a.t.Helper()
	var from int
	a.locked(func() { from = len(a.acknowledged) + 20 })
	wait.Until(a.t, "the applications to go on", func() (err error) {
		counts := a.values("acme", countsTopic)
		a.locked(func() {
			fresh := a.acknowledged[min(from, len(a.acknowledged)):]
			streams := slices.ContainsFunc(fresh, func(v string) bool { return counts[v] != nil })
			reader := slices.ContainsFunc(fresh, func(v string) bool { return a.committed[v] })
			queue := slices.ContainsFunc(fresh, func(v string) bool { return a.delivered[v] && strings.HasPrefix(v, jobsTopic) })
			if !streams || !reader || !queue {
				err = fmt.Errorf("of %d new values, Streams has got some: %t, the reader: %t, the queue: %t", len(fresh), streams, reader, queue)
			}
		})
		return err
	})
}

// check ends the writing. Each acknowledged value must be in its topic or among the saved ones, and each one in a topic processed.
func (a *applications) check(saved map[string]bool) {
	t := a.t
	a.locked(func() { a.draining = true })
	var counts map[string][]string
	wait.Until(t, "the applications to process all values", func() error {
		var acknowledged []string
		a.locked(func() { acknowledged = slices.Clone(a.acknowledged) })
		lines := a.values("acme", linesTopic)
		jobs := a.values("initech", jobsTopic)
		counts = a.values("acme", countsTopic)
		a.mu.Lock()
		defer a.mu.Unlock()
		for _, v := range acknowledged {
			if copies := len(lines[v]) + len(jobs[v]); copies > 1 || (copies == 1) == saved[v] || saved[v] && isExact(v) {
				t.Fatalf("%s is %d times in its topic, and saved: %t", v, copies, saved[v])
			}
		}
		for v := range lines {
			if counts[v] == nil || !a.delivered[v] {
				return fmt.Errorf("%s has the counts %q, and the reader has got it: %t", v, counts[v], a.delivered[v])
			}
		}
		for v := range jobs {
			if !a.delivered[v] {
				return fmt.Errorf("the queue has not delivered %s", v)
			}
		}
		return nil
	})
	a.stop(allTenants...)
	for v, got := range counts {
		if isExact(v) && !slices.Equal(got, []string{"1"}) {
			t.Errorf("%s has the counts %q, want one", v, got)
		}
	}
	if len(a.repeated) > 0 || len(saved) == 0 {
		t.Errorf("the reader has got %q again after their commits, and %d values were saved; want none, and some", a.repeated, len(saved))
	}
	t.Logf("%d values were acknowledged, and %d saved", len(a.acknowledged), len(saved))
}
