package e2e_test

import (
	"bytes"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/e2e/clients"
	"chancery.example/chancery.git/services/testkit"
)

// plainWindow is how many records of a producer without idempotence are under way at once.
const plainWindow = 50

// pace ticks as often as a producer is to write.
func (l *load) pace() *time.Ticker {
	return time.NewTicker(time.Second / time.Duration(max(1, l.options.perSecond)))
}

// startPlain starts producers that have no sequence numbers, on a topic of their own.
func (l *load) startPlain(ctx, workCtx context.Context, bootstrap []string) {
	l.t.Helper()
	l.plain = clients.NewHistory()
	topic := l.topic + "-plain"
	testkit.CreateTopics(ctx, l.t, l.adm, loadTopicPartitions, 3, l.options.topicConfigs(), topic)
	for i := range 2 {
		s := clients.Source{Topic: topic, Producer: i, Keys: 20}
		l.plain.Add(s)
		l.workers.Go(func() error { return l.producePlain(workCtx, bootstrap, s) })
	}
}

// producePlain writes with acks=all. What fails may be in the log or not, and what the client sends again may be there twice.
func (l *load) producePlain(ctx context.Context, bootstrap []string, s clients.Source) error {
	inFlight := 1
	if l.options.undisturbed {
		inFlight = 10
	}
	cl, err := testkit.Dial(bootstrap, append(l.producerView(s.Producer), kgo.MaxProduceRequestsInflightPerBroker(inFlight), kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.AllISRAcks()), kgo.ProducerLinger(time.Millisecond),
		kgo.MetadataMinAge(testkit.QuickMetadata), kgo.ProduceRequestTimeout(5*time.Second), kgo.RequestTimeoutOverhead(5*time.Second), kgo.RecordDeliveryTimeout(testkit.RecoveryTime))...)
	if err != nil {
		return err
	}
	defer cl.Close()
	window := make(chan struct{}, plainWindow)
	pace := l.pace()
	defer pace.Stop()
	for seq := 0; ; seq++ {
		select {
		case window <- struct{}{}:
			<-pace.C
		case <-ctx.Done():
			flushCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), testkit.RecoveryTime)
			defer cancel()
			return cl.Flush(flushCtx)
		}
		l.plain.Sending(s, seq+1)
		cl.Produce(context.WithoutCancel(ctx), &kgo.Record{Topic: s.Topic, Key: s.Key(seq), Value: s.Value(seq)}, func(r *kgo.Record, err error) {
			<-window
			if err == nil {
				l.plain.Acked(s, seq, clients.Position{Partition: r.Partition, Offset: r.Offset})
			}
		})
	}
}

// tail reads everything from the start on, as it comes.
func (l *load) tail(ctx context.Context, bootstrap []string) error {
	cl, err := testkit.Dial(bootstrap, kgo.ConsumeTopics(l.topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.MetadataMinAge(testkit.QuickMetadata))
	if err != nil {
		return err
	}
	defer cl.Close()
	for {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil
		}
		fetches.EachRecord(func(r *kgo.Record) {
			l.tailed.Read(clients.Consumed{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Key: r.Key, Value: r.Value})
		})
	}
}

// finishOthers holds what plain producers wrote and what the tail has read to the promises: nothing acknowledged is lost, no offset
// has had two records, and no poll went back.
func (l *load) finishOthers(ctx context.Context, bootstrap []string) {
	l.t.Helper()
	if l.plain != nil {
		l.finishPlain(ctx, bootstrap)
	}
	if l.tailed == nil {
		return
	}
	for s, sh := range l.history.Sources[l.topic] {
		l.tailed.Sources[l.topic][s].Sent = sh.Sent
	}
	l.tailed.MustHold(l.t, clients.Rules{})
	at := map[clients.Place]clients.Consumed{}
	for _, r := range l.history.Reads {
		at[clients.Place{Partition: clients.Partition{Topic: r.Topic, Index: r.Partition}, Offset: r.Offset}] = r
	}
	for _, reads := range [][]clients.Consumed{l.tailed.Reads, l.grouped.Reads} {
		for _, r := range reads {
			here := clients.Place{Partition: clients.Partition{Topic: r.Topic, Index: r.Partition}, Offset: r.Offset}
			if now, ok := at[here]; !ok || !bytes.Equal(now.Value, r.Value) {
				l.t.Errorf("%s offset %d was read as %.40q, and is %.40q", here.Partition, r.Offset, r.Value, now.Value)
				return
			}
		}
	}
	l.t.Logf("the reader without a group has read %d of %d records, the group %d", len(l.tailed.Reads), len(l.history.Reads), len(l.grouped.Reads))
}

func (l *load) finishPlain(ctx context.Context, bootstrap []string) {
	l.t.Helper()
	topic := l.topic + "-plain"
	total := int64(0)
	reads := int64(0)
	for _, end := range endOffsets(ctx, l.t, l.adm, topic) {
		total += end
	}
	err := clients.Franz{}.ReadAll(ctx, bootstrap, []string{topic}, loadTopicPartitions, func(r clients.Consumed) bool {
		l.plain.Read(r)
		reads++
		return reads < total
	})
	if err != nil {
		l.t.Errorf("read what plain producers wrote: %v", err)
	}
	l.plain.MustHold(l.t, clients.Rules{Duplicates: !l.options.undisturbed})
	acks, _, _ := l.plain.Counts()
	l.t.Logf("plain producers: %d records acknowledged, %d in the log", acks, total)
}
