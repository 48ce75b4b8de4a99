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
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/base/lifecycle"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/exactlyonce"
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

	feeder exactlyonce.Feeder

	mu sync.Mutex
	// results has what was read, by topic.
	results map[string]exactlyonce.Inputs
	failure error
}

func startApplications(s *site.Site) *applications {
	s.Run("chancery topics create input " + strings.Join(outputs, " ") + " -p 6")
	ctx, stop := context.WithCancel(context.Background())
	a := &applications{Site: s, stop: stop, feeder: exactlyonce.Feeder{Topic: "input", Partitions: 6}, results: map[string]exactlyonce.Inputs{}}
	password := strings.TrimSpace(s.Read("cluster/secrets/admin.password"))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(s.Read("cluster/secrets/ca.pem")))
	options := []kgo.Opt{
		kgo.SeedBrokers(balancerHost + ":9097"), kgo.DialTLSConfig(&tls.Config{RootCAs: roots}), kgo.SASL(scram.Auth{User: "admin", Pass: password}.AsSha512Mechanism()),
		kgo.AlwaysRetryEOF(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
	}
	var err error
	a.client, err = kgo.NewClient(append(options, kgo.ConsumeTopics(outputs...))...)
	testkit.Must(s, err)
	session, err := kgo.NewGroupTransactSession(append(options, kgo.ConsumeTopics("input"), kgo.ConsumerGroup(outputs[2]), kgo.TransactionalID(outputs[2]))...)
	testkit.Must(s, err)
	s.Cleanup(func() {
		stop()
		a.client.Close() // An idempotent producer does not give up on a batch that it has sent.
		a.running.Wait()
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
		if err := a.feeder.Feed(ctx, a.client); err != nil {
			return fmt.Errorf("feed the input: %w", err)
		}
	}
	return nil
}

func (a *applications) read(ctx context.Context) error {
	for {
		fetches := a.client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("read the copies: %w", err)
		}
		for record := range fetches.RecordsAll() {
			in, err := exactlyonce.ParseResult(record.Value)
			if err != nil {
				return err
			}
			a.mu.Lock()
			a.results[record.Topic] = append(a.results[record.Topic], in)
			a.mu.Unlock()
		}
	}
}

func copyRecords(ctx context.Context, session *kgo.GroupTransactSession) error {
	copier := exactlyonce.Copier{Session: session, Output: outputs[2]}
	for lifecycle.Sleep(ctx, 500*time.Millisecond) == nil {
		fetches := session.PollFetches(ctx)
		// The session rejoins a group that it has lost, and aborts what it had begun.
		if _, isLost := errors.AsType[*kgo.ErrGroupSession](fetches.Err()); fetches.Err() != nil && !isLost {
			return fmt.Errorf("franz-go's fetch: %w", fetches.Err())
		}
		if _, err := copier.Copy(ctx, fetches.Records()); err != nil && !errors.Is(err, exactlyonce.ErrAborted) {
			return fmt.Errorf("franz-go: %w", err)
		}
	}
	return nil
}

// awaitExact waits until each copy has a record that was sent after now, and all earlier ones. It fails at once if a copy is wrong.
func (a *applications) awaitExact() {
	a.Helper()
	// The first of these two may have been on its way already.
	goal := len(a.feeder.Acknowledged()) + 2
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

// compare judges each copy against the first inputs.
func (a *applications) compare(goal int) (lacking, wrong error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	fed := a.feeder.Acknowledged()
	if len(fed) < goal {
		return fmt.Errorf("%d records are acknowledged, want %d", len(fed), goal), a.failure
	}
	for _, topic := range outputs {
		err := fed[:goal].Judge(a.results[topic])
		switch {
		case errors.Is(err, exactlyonce.ErrLacking):
			lacking = fmt.Errorf("%s: %w", topic, err)
		case err != nil:
			return nil, fmt.Errorf("%s: %w", topic, err)
		}
	}
	return lacking, a.failure
}
