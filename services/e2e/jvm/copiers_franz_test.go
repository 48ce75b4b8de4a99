//go:build jvm

package jvm

import (
	"context"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit/exactlyonce"
)

// startFranzCopiers runs copiers with franz-go. Like the other programs, they close at the end of their input.
func startFranzCopiers(t *testing.T, bootstrap string, names []string) *program {
	input, stdin := io.Pipe()
	p := &program{stdin: stdin}
	polling, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		io.Copy(io.Discard, input)
		stop()
	})
	for _, name := range names {
		running.Go(func() {
			f := &franzCopier{name: copier(name), program: p}
			if err := f.run(t.Context(), polling, bootstrap); err != nil {
				p.say("%s failed: %v", name, err)
				return
			}
			p.say("%s closed", name)
		})
	}
	t.Cleanup(func() {
		stdin.Close()
		running.Wait()
	})
	return p
}

type franzCopier struct {
	name    copier
	program *program
	client  *kgo.Client
	// session is set if the copier is transactional.
	session *kgo.GroupTransactSession
}

func (f *franzCopier) connect(bootstrap string) (err error) {
	id := string(f.name)
	options := []kgo.Opt{
		kgo.SeedBrokers(bootstrap), kgo.ClientID(id), kgo.ConsumeTopics("in"), kgo.DefaultProduceTopic("out"),
		kgo.FetchMaxWait(500 * time.Millisecond), kgo.MetadataMinAge(250 * time.Millisecond),
		// Otherwise the client takes the loss of a connection's first response for a mistake in its security settings.
		kgo.AlwaysRetryEOF(),
	}
	if f.name.is("share") {
		options = append(options, kgo.ShareGroup(id))
	} else {
		options = append(options, kgo.ConsumerGroup(id), kgo.DisableAutoCommit(), kgo.HeartbeatInterval(500*time.Millisecond))
	}
	if f.name.is("consumer") {
		options = append(options, kgo.ServerSideBalancer())
	}
	if f.name.is("static") {
		options = append(options, kgo.InstanceID("pod"))
	}
	if !f.name.is("transactional") {
		f.client, err = kgo.NewClient(options...)
		return err
	}
	f.session, err = kgo.NewGroupTransactSession(append(options, kgo.TransactionalID(id))...)
	if err == nil {
		f.client = f.session.Client()
	}
	return err
}

func (f *franzCopier) run(ctx, polling context.Context, bootstrap string) error {
	if err := f.connect(bootstrap); err != nil {
		return err
	}
	defer f.client.Close()
	if f.session != nil {
		if err := f.transact(ctx, []*kgo.Record{{Value: []byte("aborted")}}, kgo.TryAbort); err != nil {
			return err
		}
	}
	for {
		fetches := f.client.PollFetches(polling)
		if polling.Err() != nil {
			return nil
		}
		if err := fetches.Err(); err != nil {
			return err
		}
		if err := f.process(ctx, fetches.Records()); err != nil {
			return err
		}
		fetches.EachRecord(func(r *kgo.Record) { f.program.say("%s copied %s", f.name, r.Value) })
	}
}

func (f *franzCopier) process(ctx context.Context, records []*kgo.Record) error {
	if f.session != nil {
		return f.transact(ctx, records, kgo.TryCommit)
	}
	if err := f.client.ProduceSync(ctx, f.copiesOf(records)...).FirstErr(); err != nil {
		return err
	}
	if f.name.is("share") {
		f.client.MarkAcks(kgo.AckAccept, records...)
		return f.client.FlushAcks(ctx)
	}
	return f.client.CommitUncommittedOffsets(ctx)
}

// transact leaves it to the session to read the records again if it aborts.
func (f *franzCopier) transact(ctx context.Context, records []*kgo.Record, end kgo.TransactionEndTry) error {
	_, err := exactlyonce.Transact(ctx, f.session, end, f.copiesOf(records)...)
	return err
}

func (f *franzCopier) copiesOf(records []*kgo.Record) (copies []*kgo.Record) {
	for _, r := range records {
		copies = append(copies, kgo.KeySliceRecord([]byte(f.name), r.Value))
	}
	return copies
}
