package clients

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// A record under test says in its value who wrote it and as what: "topic/producer/sequence|filler". So a checker knows
// each record that it meets.

// Source is one writer to one topic. Its records have the sequence numbers 0, 1, 2, ...
type Source struct {
	Topic    string
	Producer int
	// Keys is how many different keys the records have; 0 for records without a key.
	Keys int
}

const valueBytes = 100

// Key returns the key of the record with a sequence number.
func (s Source) Key(seq int) []byte {
	if s.Keys == 0 {
		return nil
	}
	return fmt.Appendf(nil, "key-%d", seq%s.Keys)
}

// Value returns the value of the record with a sequence number.
func (s Source) Value(seq int) []byte {
	v := fmt.Appendf(make([]byte, 0, valueBytes), "%s/%d/%d|", s.Topic, s.Producer, seq)
	for i := len(v); i < valueBytes; i++ {
		v = append(v, byte('a'+(i+seq)%17))
	}
	return v
}

// parseValue takes a value apart; the record is as it was written only if its source gives the same value again.
func parseValue(v []byte) (topic string, producer, seq int, err error) {
	head, _, ok := bytes.Cut(v, []byte{'|'})
	parts := strings.Split(string(head), "/")
	if !ok || len(parts) != 3 {
		return "", 0, 0, fmt.Errorf("value %q is none of ours", v)
	}
	producer, producerErr := strconv.Atoi(parts[1])
	seq, seqErr := strconv.Atoi(parts[2])
	if err := errors.Join(producerErr, seqErr); err != nil {
		return "", 0, 0, fmt.Errorf("value %q is none of ours: %w", v, err)
	}
	return parts[0], producer, seq, nil
}

// Position is where a record is; offset -1 says that only the acknowledgement is known.
type Position struct {
	Partition int32
	Offset    int64
}

// Consumed is a record as a consumer got it.
type Consumed struct {
	Topic     string
	Partition int32
	Offset    int64
	Key       []byte
	Value     []byte
}

// History is what happened to the records of some sources: which were sent, which were acknowledged and where, and what
// was consumed, in the order of consumption within each partition.
type History struct {
	mu      sync.Mutex
	Sources map[string]map[int]*sourceHistory
	Reads   []Consumed
	// moved is closed and replaced with each acknowledgement or read, for those who wait for progress.
	moved chan struct{}
	acks  int
}

type sourceHistory struct {
	source Source
	Sent   int
	acked  map[int]Position
}

// NewHistory returns a history without sources.
func NewHistory() *History {
	return &History{Sources: map[string]map[int]*sourceHistory{}, moved: make(chan struct{})}
}

// Add makes a source known, before it sends anything.
func (h *History) Add(s Source) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.Sources[s.Topic] == nil {
		h.Sources[s.Topic] = map[int]*sourceHistory{}
	}
	h.Sources[s.Topic][s.Producer] = &sourceHistory{source: s, acked: map[int]Position{}}
}

// Sending notes that the records below n are on their way: whether they arrive is open until they are acknowledged.
func (h *History) Sending(s Source, n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	sh := h.Sources[s.Topic][s.Producer]
	sh.Sent = max(sh.Sent, n)
}

// Acked notes where a record was acknowledged.
func (h *History) Acked(s Source, seq int, at Position) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.Sources[s.Topic][s.Producer].acked[seq] = at
	h.acks++
	h.move()
}

// Read notes a record that a consumer has got.
func (h *History) Read(c Consumed) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.Reads = append(h.Reads, c)
	h.move()
}

func (h *History) move() {
	close(h.moved)
	h.moved = make(chan struct{})
}

// Counts are the numbers of acknowledgements and reads, and a channel that closes when one of them grows.
func (h *History) Counts() (acks, reads int, moved <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.acks, len(h.Reads), h.moved
}

// Rules are what a history is held to.
type Rules struct {
	// Duplicates allows a record to be in the log more than once, as producers without idempotence may cause.
	Duplicates bool
	// reordered allows a producer's records to be in another order than they were sent in.
	reordered bool
	// Unordered are topics in which a producer's records may be in another order than they were sent in.
	Unordered map[string]bool
	// Reread allows consumers to get a record again, as a group does when a member is lost before it has committed.
	Reread bool
}

// maxComplaints keeps a broken run readable.
const maxComplaints = 10

// Check says what in the history breaks the rules.
func (h *History) Check(r Rules) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	c := &checker{rules: r, history: h, places: map[Place]bool{}, copies: map[recordID][]Place{}, last: map[Partition]int64{},
		lastSeq: map[line]int{}, keys: map[keyID]int32{}}
	for _, read := range h.Reads {
		c.look(read)
	}
	for topic, producers := range h.Sources {
		for _, sh := range producers {
			c.lookForLost(topic, sh)
		}
	}
	return c.complaints
}

type checker struct {
	rules      Rules
	history    *History
	complaints []string
	// places are those that were read; copies has the places of each record.
	places map[Place]bool
	copies map[recordID][]Place
	// last is the last offset of each partition, lastSeq the last sequence number of each producer in each partition.
	last    map[Partition]int64
	lastSeq map[line]int
	// keys are the partitions of the keys.
	keys map[keyID]int32
}

// Partition is one partition of a topic.
type Partition struct {
	Topic string
	Index int32
}

func (p Partition) String() string { return fmt.Sprintf("%s-%d", p.Topic, p.Index) }

// Place is an offset in a partition.
type Place struct {
	Partition Partition
	Offset    int64
}

type recordID struct {
	topic         string
	producer, seq int
}

// line is what one producer wrote to one partition, where order counts.
type line struct {
	partition Partition
	producer  int
}

type keyID struct {
	topic    string
	producer int
	key      string
}

func (c *checker) complain(format string, args ...any) {
	if len(c.complaints) == maxComplaints {
		c.complaints = append(c.complaints, "and more")
	}
	if len(c.complaints) < maxComplaints {
		c.complaints = append(c.complaints, fmt.Sprintf(format, args...))
	}
}

func (c *checker) look(read Consumed) {
	topic, producer, seq, err := parseValue(read.Value)
	sh := c.history.Sources[read.Topic][producer]
	switch {
	case err != nil:
		c.complain("%s-%d offset %d: %v", read.Topic, read.Partition, read.Offset, err)
		return
	case topic != read.Topic || sh == nil || seq >= sh.Sent:
		c.complain("%s-%d offset %d: record %d of producer %d for %s was never sent here", read.Topic, read.Partition, read.Offset, seq, producer, topic)
		return
	case !bytes.Equal(read.Value, sh.source.Value(seq)) || !bytes.Equal(read.Key, sh.source.Key(seq)):
		c.complain("%s-%d offset %d: record %d of producer %d has changed", read.Topic, read.Partition, read.Offset, seq, producer)
		return
	}
	partition := Partition{read.Topic, read.Partition}
	here := Place{partition, read.Offset}
	if c.places[here] {
		if !c.rules.Reread {
			c.complain("%s offset %d was read twice", partition, read.Offset)
		}
		return
	}
	c.places[here] = true
	if last, ok := c.last[partition]; ok && read.Offset <= last && !c.rules.Reread {
		c.complain("%s: offset %d was read after %d", partition, read.Offset, last)
	}
	c.last[partition] = read.Offset
	c.lookAtOrder(partition, producer, seq, read)
	id := recordID{read.Topic, producer, seq}
	c.copies[id] = append(c.copies[id], here)
	if len(c.copies[id]) == 2 && !c.rules.Duplicates {
		c.complain("%s: record %d of producer %d is in the log twice, again at offset %d", partition, seq, producer, read.Offset)
	}
}

func (c *checker) lookAtOrder(partition Partition, producer, seq int, read Consumed) {
	line := line{partition, producer}
	if last, ok := c.lastSeq[line]; ok && seq <= last && !c.rules.reordered && !c.rules.Unordered[read.Topic] && !c.rules.Duplicates && !c.rules.Reread {
		c.complain("%s: record %d of producer %d comes after its record %d", partition, seq, producer, last)
	}
	c.lastSeq[line] = seq
	if len(read.Key) == 0 {
		return
	}
	key := keyID{read.Topic, producer, string(read.Key)}
	if p, ok := c.keys[key]; ok && p != read.Partition {
		c.complain("%s: key %q is also in partition %d", partition, read.Key, p)
	}
	c.keys[key] = read.Partition
}

func (c *checker) lookForLost(topic string, sh *sourceHistory) {
	for seq := range sh.Sent {
		ack, ok := sh.acked[seq]
		if !ok {
			continue
		}
		copies := c.copies[recordID{topic, sh.source.Producer, seq}]
		acked := Place{Partition{topic, ack.Partition}, ack.Offset}
		if len(copies) > 0 && ack.Offset >= 0 && !slices.Contains(copies, acked) {
			c.complain("record %d of producer %d was acknowledged at %s offset %d and read at %s offset %d",
				seq, sh.source.Producer, acked.Partition, acked.Offset, copies[0].Partition, copies[0].Offset)
		}
		if len(copies) == 0 {
			c.complain("%s: record %d of producer %d was acknowledged (partition %d, offset %d) and is lost", topic, seq, sh.source.Producer, ack.Partition, ack.Offset)
		}
	}
}

// MustHold fails the test with what breaks the rules.
func (h *History) MustHold(t *testing.T, r Rules) {
	t.Helper()
	if complaints := h.Check(r); len(complaints) > 0 {
		t.Errorf("the cluster broke its promises:\n%s", strings.Join(complaints, "\n"))
	}
}
