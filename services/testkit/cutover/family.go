package cutover

import (
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit/wait"
)

// The topic that the clients use. The test creates it.
const (
	Topic      = "orders"
	Partitions = 3
)

// Group is what a consumer joins, with the value of group.protocol. The zero value is no group.
type Group struct{ ID, Protocol string }

// Family is a client library with its default settings, except that producers are idempotent and new groups start at the earliest offset.
type Family struct {
	Name      string
	Protocols []string
	// Produce writes the values, and returns when all are acknowledged.
	Produce func(address string, values <-chan string, acknowledged func()) error
	// Consume reads until the context ends. Without a group it reads all partitions from their start.
	Consume func(ctx context.Context, address string, group Group, take func(value string)) error
}

func franz() Family {
	return Family{Name: "franz-go", Protocols: []string{"classic"}, Produce: produceWithFranz, Consume: consumeWithFranz}
}

func produceWithFranz(address string, values <-chan string, acknowledged func()) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.DefaultProduceTopic(Topic))
	if err != nil {
		return err
	}
	defer client.Close()
	var first kgo.FirstErrPromise
	for value := range values {
		promise := first.Promise()
		client.Produce(context.Background(), kgo.KeyStringRecord(value, value), func(r *kgo.Record, err error) {
			acknowledged()
			promise(r, err)
		})
	}
	ctx, cancel := context.WithTimeout(context.Background(), wait.DefaultLimit)
	defer cancel()
	if err := client.Flush(ctx); err != nil {
		return err
	}
	return first.Err()
}

func consumeWithFranz(ctx context.Context, address string, group Group, take func(string)) error {
	options := []kgo.Opt{kgo.SeedBrokers(address), kgo.ConsumeTopics(Topic)}
	if group.ID != "" {
		options = append(options, kgo.ConsumerGroup(group.ID))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		return err
	}
	defer client.Close()
	for ctx.Err() == nil {
		for r := range client.PollFetches(ctx).RecordsAll() {
			take(string(r.Value))
		}
	}
	if group.ID == "" {
		return nil
	}
	return client.CommitUncommittedOffsets(context.WithoutCancel(ctx)) // Close leaves out the last poll.
}
