package testkit

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit/wait"
)

// SuspendedCopier is a tenant's application that copies one topic to another exactly once, and is suspended in a transaction.
type SuspendedCopier struct {
	// Tenant has the empty topics TENANT.jobs and TENANT.results, with one partition each.
	Tenant string
	// Login has the options of the tenant's clients, which use SASL.
	Login []kgo.Opt
	// Operate runs a command as the operator.
	Operate func(line string)
	// Meanwhile, if set, is called during the suspension.
	Meanwhile func()
}

// Run suspends the tenant, makes it read-only, resumes it, and demands one result for each job.
func (c SuspendedCopier) Run(ctx context.Context, t testing.TB) {
	const third = 100
	input := c.Tenant + ".jobs"
	output := c.Tenant + ".results"
	var jobs []*kgo.Record
	for i := range 3 * third {
		jobs = append(jobs, &kgo.Record{Topic: input, Value: []byte(strconv.Itoa(i))})
	}
	Must(t, c.produce(ctx, t, jobs...))
	start := func() *kgo.GroupTransactSession {
		id := c.Tenant + ".copier"
		s, err := kgo.NewGroupTransactSession(c.with(kgo.TransactionalID(id), kgo.ConsumerGroup(id), kgo.InstanceID(id), kgo.ConsumeTopics(input))...)
		Must(t, err)
		return s
	}
	copyJobs := func(s *kgo.GroupTransactSession, n int) {
		var results []*kgo.Record
		for _, job := range pollExactly(ctx, t, s.Client(), n) {
			results = append(results, &kgo.Record{Topic: output, Value: job.Value})
		}
		Must(t, s.Begin())
		Must(t, s.ProduceSync(ctx, results...).FirstErr())
	}
	commit := func(s *kgo.GroupTransactSession) {
		committed, err := s.End(ctx, kgo.TryCommit)
		if !committed {
			t.Fatalf("the copier's transaction was not committed: %v", err)
		}
	}

	first := start()
	stopFirst := sync.OnceFunc(first.Close)
	defer stopFirst()
	copyJobs(first, third)
	commit(first)
	copyJobs(first, third)
	c.Operate("tenants suspend " + c.Tenant)
	wait.Within(ctx, t, "the running copier to be refused", func() (bool, error) {
		err := first.Client().Ping(ctx)
		return errors.Is(err, kerr.SaslAuthenticationFailed) && strings.Contains(err.Error(), "is suspended"), err
	})
	stopFirst()
	if c.Meanwhile != nil {
		c.Meanwhile()
	}

	c.Operate("tenants suspend --read-only " + c.Tenant)
	c.wantRecords(ctx, t, output, jobs[:third])
	if err := c.produce(ctx, t, &kgo.Record{Topic: output}); !errors.Is(err, kerr.PolicyViolation) {
		t.Fatalf("a read-only tenant produces: got %v, want POLICY_VIOLATION", err)
	}

	c.Operate("tenants resume " + c.Tenant)
	second := start()
	defer second.Close()
	copyJobs(second, 2*third)
	commit(second)
	c.wantRecords(ctx, t, output, jobs)
}

func (c SuspendedCopier) with(options ...kgo.Opt) []kgo.Opt { return slices.Concat(c.Login, options) }

func (c SuspendedCopier) produce(ctx context.Context, t testing.TB, records ...*kgo.Record) error {
	client, err := kgo.NewClient(c.Login...)
	Must(t, err)
	defer client.Close()
	return client.ProduceSync(ctx, records...).FirstErr()
}

func (c SuspendedCopier) wantRecords(ctx context.Context, t testing.TB, topic string, want []*kgo.Record) {
	client, err := kgo.NewClient(c.with(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	Must(t, err)
	defer client.Close()
	for i, got := range pollExactly(ctx, t, client, len(want)) {
		if !bytes.Equal(got.Value, want[i].Value) {
			t.Fatalf("committed record %d of %s: got %q, want %q", i, topic, got.Value, want[i].Value)
		}
	}
}

func pollExactly(ctx context.Context, t testing.TB, client *kgo.Client, n int) (records []*kgo.Record) {
	var last error
	for len(records) < n {
		fetches := client.PollRecords(ctx, n-len(records))
		if ctx.Err() != nil {
			t.Fatalf("got %d records, want %d; the last error was %v", len(records), n, last)
		}
		records = append(records, fetches.Records()...)
		last = fetches.Err()
	}
	return records
}
