package registry

import (
	"context"
	"fmt"
	"sync"
	"time"

	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/schema"
	rules "chancery.example/chancery.git/services/schema/registry"
)

// A topic's configs can demand that the keys or values of its records name a schema that the registry has for it. The gateway checks each
// produced batch against those demands, with its copy of the registry, before it sends the batch to the leader.

const (
	// validationWait is how long a batch waits for the topic. The connection's later requests wait with it.
	validationWait = 2 * time.Second
	// maxDecompressedBytes bounds a batch that is validated. The first attempt allows firstRatio times its compressed size.
	maxDecompressedBytes = 32 << 20
	firstRatio           = 8
	maxPooledBytes       = 4 << 20
	// maxRecordErrors bounds the records that one refusal names.
	maxRecordErrors = 100
)

var buffers = sync.Pool{New: func() any { return new([]byte) }}

func rulesOf(image metadata.Reader, topic string) []rules.Rule {
	configs := image.Config(metadata.ResourceTopic, topic)
	if len(configs) == 0 {
		return nil
	}
	return rules.RulesOf(tenant.PrefixOf(topic).Cut(topic), configs)
}

// Validate checks a producer's batches if their topic asks for that. The error has the code for the producer, which is
// REQUEST_TIMED_OUT if it should try again.
func (r *Registry) Validate(ctx context.Context, image metadata.Reader, topic string, run []byte, account *memory.Account) (
	[]storage.RecordError, error,
) {
	demands := rulesOf(image, topic)
	if demands == nil {
		return nil, nil
	}
	l := r.logOf(tenant.PrefixOf(topic))
	for batches := recordbatch.Iterate(run); batches.Next(); { // The leader refuses anything but whole batches.
		if batches.Header().Magic() != recordbatch.Magic {
			return nil, errcode.InvalidRecord.Errorf("Schema validation needs the record format of Kafka 0.11 or later.")
		}
		faults, err := l.validate(ctx, demands, batches.Bytes(), account)
		switch {
		case err == nil:
			continue
		case !batches.CheckCRC():
			return nil, errcode.CorruptMessage.Errorf("The record batch does not match its checksum.")
		case errcode.Of(err) == errcode.InvalidRecord:
			r.refusedBatches.Add(1)
		}
		return faults, err
	}
	return nil, nil
}

// validate checks one batch, and returns the records that are refused. It catches up with the topic _schemas only if the first check finds
// some.
func (l *log) validate(ctx context.Context, demands []rules.Rule, batch []byte, account *memory.Account) (faults []storage.RecordError, err error) {
	h := recordbatch.Header(batch)
	records := recordbatch.RecordsIn(h, batch[recordbatch.HeaderSize:])
	if h.Compression() != recordbatch.None {
		work := memory.Work{Account: account}
		buffer := buffers.Get().(*[]byte)
		defer work.Release()
		*buffer, err = l.decompress(ctx, *buffer, batch, &work)
		if cap(*buffer) <= maxPooledBytes {
			defer buffers.Put(buffer)
		}
		if err != nil {
			return nil, err
		}
		records = recordbatch.RecordsIn(h, *buffer)
	}
	l.checkedRecords.Add(int64(max(0, h.Count())))
	faults, err = l.check(demands, records)
	if len(faults) == 0 {
		return nil, err
	}
	// The schema may have been registered a moment ago, through another gateway.
	if err := l.catchUp(ctx, validationWait); err != nil {
		return nil, errcode.RequestTimedOut.Errorf("The records cannot be validated, because the topic _schemas is not available: %v", err)
	}
	faults, err = l.check(demands, records)
	if len(faults) == 0 {
		return nil, err
	}
	return faults, errcode.InvalidRecord.Errorf("Record %d of the batch is refused. %s", faults[0].BatchIndex, faults[0].Message)
}

// decompress returns a batch's records. Their size is unknown, so it tries again with four times the room until they fit. It charges twice
// the room that it allows, because the buffer grows by copying.
func (l *log) decompress(ctx context.Context, buffer, batch []byte, work *memory.Work) (_ []byte, err error) {
	for room := min(firstRatio*len(batch), maxDecompressedBytes); ; room = min(4*room, maxDecompressedBytes) {
		if err := work.Reach(ctx, 2*int64(room)); err != nil {
			return buffer, errcode.RequestTimedOut.Errorf("The records cannot be validated now: %v.", err)
		}
		buffer, err = l.codecs.Decompress(buffer[:0], recordbatch.Header(batch).Compression(), batch[recordbatch.HeaderSize:], room)
		if errcode.Of(err) != errcode.InvalidRecord {
			return buffer, err
		}
		if room == maxDecompressedBytes {
			return buffer, errcode.InvalidRecord.Errorf("A batch that is validated can have %d bytes once it is decompressed.", room)
		}
	}
}

func (l *log) check(demands []rules.Rule, records recordbatch.Records) (faults []storage.RecordError, _ error) {
	checkers := make([]rules.Checker, len(demands))
	for i, rule := range demands {
		checkers[i].Rule = rule
	}
	l.state.RLock()
	defer l.state.RUnlock()
	for index := int32(0); len(faults) < maxRecordErrors && records.Next(); index++ {
		record := records.Record()
		for i := range checkers {
			c := &checkers[i]
			data := record.Value
			header := schema.ValueHeader
			if c.Side == "key" {
				data = record.Key
				header = schema.KeyHeader
			}
			if data == nil {
				continue
			}
			if err := c.Check(l.current.State, data, record.LastHeader(header)); err != nil {
				message := fmt.Sprintf("The %s is not valid for topic '%s': %.500s.", c.Side, c.Topic, err)
				faults = append(faults, storage.RecordError{BatchIndex: index, Message: message})
				break
			}
		}
	}
	return faults, records.Err()
}

// CheckPromotion refuses to promote a mirror whose validation would refuse every producer, for lack of its subjects.
func (r *Registry) CheckPromotion(ctx context.Context, topic string) error {
	demands := rulesOf(r.deps.Image(), topic)
	if demands == nil {
		return nil
	}
	l := r.logOf(tenant.PrefixOf(topic))
	err := l.catchUp(ctx, callTimeout)
	if err != nil {
		return errcode.RequestTimedOut.Errorf("Topic '%s' validates schemas, and the topic _schemas is not available: %v.", topic, err)
	}
	l.use(func(r *reading) {
		for _, rule := range demands {
			err = r.CheckServes(rule)
			if err != nil {
				return
			}
		}
	})
	if err != nil {
		return errcode.PolicyViolation.Errorf("Topic '%s' validates schemas, and here %v. Mirror the topic _schemas or import the schemas first, "+
			"or turn the validation off.", topic, err)
	}
	return nil
}
