// Package exactlyonce is the transactional workload of the large tests, and its checker.
//
// A Feeder writes numbered records to an input topic. Copiers turn each record into a result that names its partition, its offset and
// its number, and commit the results in one transaction with their offsets. Inputs.Judge then wants each input once and in order.
//
// The package starts no client. Each test decides which errors its faults may cause, and what follows them.
package exactlyonce

import (
	"context"
	"slices"
	"strconv"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Feeder writes the input, and remembers what was acknowledged.
type Feeder struct {
	Topic      string
	Partitions int

	mu     sync.Mutex
	serial int
	fed    Inputs
}

// Feed writes the next record, and waits for its acknowledgement. The client needs kgo.ManualPartitioner. The record's key is its
// partition, so a copier that partitions by key keeps the order of each partition.
func (f *Feeder) Feed(ctx context.Context, client *kgo.Client) error {
	f.mu.Lock()
	f.serial++
	serial := f.serial
	f.mu.Unlock()
	partition := serial % f.Partitions
	record := kgo.KeyStringRecord(strconv.Itoa(partition), strconv.Itoa(serial))
	record.Topic = f.Topic
	record.Partition = int32(partition)
	if err := client.ProduceSync(ctx, record).FirstErr(); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fed = append(f.fed, Input{record.Partition, record.Offset, serial})
	return nil
}

// Acknowledged returns the inputs that were acknowledged, in that order.
func (f *Feeder) Acknowledged() Inputs {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.fed)
}

// Forget drops the inputs that a restore has taken back.
func (f *Feeder) Forget(isGone func(Input) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fed = slices.DeleteFunc(f.fed, isGone)
}
