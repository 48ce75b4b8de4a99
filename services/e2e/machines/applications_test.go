//go:build machines && linux

package machines

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/site"
	"chancery.example/chancery.git/services/testkit/wait"
)

// outputs are the topics to which a program of each family copies the topic input. The test never restarts those programs.
var outputs = []string{"by-java", "by-librdkafka", "by-franz-go"}

// applications write numbered records, copy them in transactions, and read the copies.
type applications struct {
	*site.Site
	programs []*site.Process
	stop     context.CancelFunc
	running  sync.WaitGroup
	client   *kgo.Client

	mu sync.Mutex
	// sent and acknowledged count the input. copies has how often each number was read, by topic.
	sent, acknowledged int
	copies             map[string]map[int]int
	failure            error
}

func startApplications(s *site.Site) *applications {
	s.Run("chancery topics create input " + strings.Join(outputs, " ") + " -p 6")
	ctx, stop := context.WithCancel(context.Background())
	a := &applications{Site: s, stop: stop, copies: map[string]map[int]int{}}
	password := strings.TrimSpace(s.Read("cluster/secrets/admin.password"))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(s.Read("cluster/secrets/ca.pem")))
	options := []kgo.Opt{
		kgo.SeedBrokers(balancerHost + ":9097"), kgo.DialTLSConfig(&tls.Config{RootCAs: roots}), kgo.SASL(scram.Auth{User: "admin", Pass: password}.AsSha512Mechanism()),
		kgo.AlwaysRetryEOF(), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
	}
	var err error
	a.client, err = kgo.NewClient(append(options, kgo.ConsumeTopics(outputs...))...)
	testkit.Must(s, err)
	session, err := kgo.NewGroupTransactSession(append(options, kgo.ConsumeTopics("input"), kgo.ConsumerGroup(outputs[2]), kgo.TransactionalID(outputs[2]))...)
	testkit.Must(s, err)
	s.Cleanup(func() {
		stop()
		a.running.Wait()
		a.client.Close()
		session.Close()
	})
	for _, work := range []func(context.Context) error{a.feed, a.read, func(ctx context.Context) error { return copyRecords(ctx, session) }} {
		a.running.Go(func() { a.fail(ctx, work(ctx)) })
	}

	librdkafka, _ := json.Marshal(map[string]string{
		"bootstrap.servers": balancerHost + ":9097", "security.protocol": "SASL_SSL", "sasl.mechanism": "SCRAM-SHA-512",
		"sasl.username": "admin", "sasl.password": password, "ssl.ca.pem": s.Read("cluster/secrets/ca.pem"),
	})
	s.Write("librdkafka.json", string(librdkafka))
	s.Run("cp cluster/admin.properties java.properties")
	testdata := filepath.Join(testkit.Root(s), "services/e2e/machines/testdata")
	a.programs = []*site.Process{
		s.Background("java", fmt.Sprintf("exec java -Xmx256m -XX:TieredStopAtLevel=1 -cp '%s/kafka/*' %s/Copier.java java.properties %s", *tools, testdata, outputs[0])),
		s.Background("librdkafka", fmt.Sprintf("exec %s/serializers/bin/python %s/copier.py librdkafka.json %s", *tools, testdata, outputs[1])),
	}
	s.Cleanup(func() { s.Logf("librdkafka has hung %d times", strings.Count(s.Read("librdkafka.log"), "hangs")) })
	a.awaitExact()
	return a
}

func (a *applications) fail(ctx context.Context, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if ctx.Err() == nil {
		a.failure = cmp.Or(a.failure, err)
	}
}

func (a *applications) feed(ctx context.Context) error {
	for lifecycle.Sleep(ctx, 100*time.Millisecond) == nil {
		a.mu.Lock()
		number := strconv.Itoa(a.sent)
		a.sent++
		a.mu.Unlock()
		a.client.Produce(ctx, &kgo.Record{Topic: "input", Key: []byte(number), Value: []byte(number)}, func(_ *kgo.Record, err error) {
			a.fail(ctx, err)
			a.mu.Lock()
			defer a.mu.Unlock()
			a.acknowledged++
		})
	}
	return nil
}

func (a *applications) read(ctx context.Context) error {
	for {
		fetches := a.client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("read the copies: %w", err)
		}
		a.mu.Lock()
		for record := range fetches.RecordsAll() {
			number, _ := strconv.Atoi(string(record.Value))
			if a.copies[record.Topic] == nil {
				a.copies[record.Topic] = map[int]int{}
			}
			a.copies[record.Topic][number]++
		}
		a.mu.Unlock()
	}
}

func copyRecords(ctx context.Context, session *kgo.GroupTransactSession) error {
	for lifecycle.Sleep(ctx, 500*time.Millisecond) == nil {
		fetches := session.PollFetches(ctx)
		// The session rejoins a group that it has lost, and aborts what it had begun.
		if _, isLost := errors.AsType[*kgo.ErrGroupSession](fetches.Err()); fetches.Err() != nil && !isLost {
			return fmt.Errorf("franz-go's fetch: %w", fetches.Err())
		}
		if err := session.Begin(); err != nil {
			return fmt.Errorf("franz-go's transaction: %w", err)
		}
		promise := kgo.AbortingFirstErrPromise(session.Client())
		for record := range fetches.RecordsAll() {
			session.Produce(ctx, &kgo.Record{Topic: outputs[2], Key: record.Key, Value: record.Value}, promise.Promise())
		}
		if _, err := session.End(ctx, promise.Err() == nil); err != nil {
			return fmt.Errorf("franz-go's commit: %w", err)
		}
	}
	return nil
}

// awaitExact waits until each record that was sent before now is in each copy, and fails on any that is there twice.
func (a *applications) awaitExact() {
	a.Helper()
	a.mu.Lock()
	goal := a.sent + 1
	a.mu.Unlock()
	wait.Until(a, "the copies", func() error {
		for _, p := range a.programs {
			if p.HasEnded() {
				a.Fatalf("an application has ended with %v: %s", p.Err, a.Read(p.Log))
			}
		}
		lacking, wrong := a.compare(goal)
		testkit.Must(a, wrong)
		return lacking
	})
}

func (a *applications) compare(goal int) (lacking, wrong error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, topic := range outputs {
		for number, times := range a.copies[topic] {
			if times > 1 {
				return nil, fmt.Errorf("%s has record %d %d times, want once", topic, number, times)
			}
		}
		for number := range goal {
			if a.copies[topic][number] == 0 {
				lacking = fmt.Errorf("%s lacks record %d, with %d of %d acknowledged", topic, number, a.acknowledged, a.sent)
			}
		}
	}
	return lacking, a.failure
}
