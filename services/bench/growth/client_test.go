package growth

import (
	"bufio"
	"encoding/binary"
	"hash/crc32"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// conn is a bare connection for flexible requests. Client libraries spend time on every partition they know, which would hide
// the server's cost.
type conn struct {
	net.Conn
	in  *bufio.Reader
	out []byte
}

func (c *measured) dial() *conn {
	socket, err := net.Dial("tcp", c.address)
	ok(c.t, err)
	c.t.Cleanup(func() { socket.Close() })
	return &conn{Conn: socket, in: bufio.NewReader(socket)}
}

func (c *conn) ask(req kmsg.Request) (kmsg.Response, error) {
	c.SetDeadline(time.Now().Add(timeout))
	c.out = new(kmsg.RequestFormatter).AppendRequest(c.out[:0], req, 0)
	if _, err := c.Write(c.out); err != nil {
		return nil, err
	}
	var size int32
	if err := binary.Read(c.in, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	frame := make([]byte, size)
	if _, err := io.ReadFull(c.in, frame); err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	return resp, resp.ReadFrom(frame[5:])
}

// batchOf returns a batch with a record for each value.
func batchOf(values ...[]byte) []byte {
	var records []byte
	for i, value := range values {
		record := kmsg.Record{OffsetDelta: int32(i), Value: value}
		record.Length = int32(len(record.AppendTo(nil)) - 1)
		records = record.AppendTo(records)
	}
	now := time.Now().UnixMilli()
	b := (&kmsg.RecordBatch{
		Magic: 2, FirstTimestamp: now, MaxTimestamp: now, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		LastOffsetDelta: int32(len(values) - 1), NumRecords: int32(len(values)), Records: records,
	}).AppendTo(nil)
	binary.BigEndian.PutUint32(b[8:], uint32(len(b)-12))
	binary.BigEndian.PutUint32(b[17:], crc32.Checksum(b[21:], crc32.MakeTable(crc32.Castagnoli)))
	return b
}

// produce appends one record to each partition.
func (c *conn) produce(value []byte, to ...partition) error {
	return c.produceBatch(batchOf(value), to...)
}

func (c *conn) produceBatch(batch []byte, to ...partition) error {
	req := &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: int32(timeout.Milliseconds())}
	for i, p := range to {
		if i == 0 || p.topic != to[i-1].topic {
			req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: p.topic})
		}
		topic := &req.Topics[len(req.Topics)-1]
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: p.index, Records: batch})
	}
	resp, err := c.ask(req)
	if err != nil {
		return err
	}
	for _, topic := range resp.(*kmsg.ProduceResponse).Topics {
		for _, p := range topic.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return err
			}
		}
	}
	return nil
}

// consumer is a fetch session. req is its next request.
type consumer struct {
	*conn
	req     kmsg.FetchRequest
	offsets map[partition]int64
	names   map[[16]byte]string
	ids     map[string][16]byte
}

func (c *measured) consume(version int16, partitions []partition) *consumer {
	s := &consumer{conn: c.dial(), req: kmsg.NewFetchRequest(), offsets: map[partition]int64{}, names: map[[16]byte]string{}, ids: map[string][16]byte{}}
	s.req.Version = version
	s.req.SessionEpoch = 0
	s.req.MinBytes = 1
	s.req.ReplicaID = -1
	for _, p := range partitions {
		s.names[p.topicID] = p.topic
		s.ids[p.topic] = p.topicID
		s.seek(p, 0)
	}
	return s
}

func (s *consumer) seek(p partition, offset int64) {
	at := kmsg.NewFetchRequestTopicPartition()
	at.Partition = p.index
	at.FetchOffset = offset
	at.PartitionMaxBytes = 1 << 20
	s.req.Topics = append(s.req.Topics, kmsg.FetchRequestTopic{Topic: p.topic, TopicID: p.topicID, Partitions: []kmsg.FetchRequestTopicPartition{at}})
	s.offsets[p] = offset
}

type fetched = map[partition]kmsg.FetchResponseTopicPartition

// poll fetches once and moves past the records.
func (s *consumer) poll(wait time.Duration) (fetched, error) {
	s.req.MaxWaitMillis = int32(wait.Milliseconds())
	answer, err := s.ask(&s.req)
	if err != nil {
		return nil, err
	}
	resp := answer.(*kmsg.FetchResponse)
	got := fetched{}
	s.req.SessionID = resp.SessionID
	s.req.SessionEpoch++
	s.req.Topics = nil
	s.req.ForgottenTopics = nil
	for _, topic := range resp.Topics {
		if topic.Topic == "" {
			topic.Topic = s.names[topic.TopicID]
		}
		for _, result := range topic.Partitions {
			p := partition{topic.Topic, s.ids[topic.Topic], result.Partition}
			got[p] = result
			var batch kmsg.RecordBatch
			for rest := result.RecordBatches; len(rest) > 0 && batch.ReadFrom(rest) == nil; rest = rest[12+batch.Length:] {
				s.seek(p, batch.FirstOffset+int64(batch.LastOffsetDelta)+1)
			}
		}
	}
	return got, kerr.ErrorForCode(resp.ErrorCode)
}
