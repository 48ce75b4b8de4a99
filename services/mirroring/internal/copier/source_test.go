package copier

import (
	"context"
	"errors"
	"slices"
	"sort"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/recordbatch"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// fakeLog is a partition's log on either side.
type fakeLog struct {
	batches    [][]byte
	start, end int64
}

// read returns the batches from an offset on, cut off at a limit like Kafka's.
func (l *fakeLog) read(offset, below int64, limit int, wholeFirst bool) (run []byte) {
	from := sort.Search(len(l.batches), func(i int) bool { return lastOffset(l.batches[i]) >= offset })
	for _, batch := range l.batches[from:] {
		if lastOffset(batch) >= below || len(run) >= limit {
			break
		}
		if len(run) == 0 && wholeFirst {
			limit = max(limit, len(batch))
		}
		run = append(run, batch...)
	}
	return run[:min(len(run), max(limit, 0))]
}

func lastOffset(batch []byte) int64 {
	if h := recordbatch.Header(batch); h.Magic() == recordbatch.Magic {
		return h.LastOffset()
	}
	return recordbatch.Header(batch).BaseOffset()
}

func (l *fakeLog) cut(offset int64) {
	l.batches = slices.DeleteFunc(l.batches, func(b []byte) bool { return lastOffset(b) >= offset })
	l.end = offset
}

// sourceLog is a partition at the fake source.
type sourceLog struct {
	fakeLog
	leader, epoch int32
	// epochStarts has the first offset of each epoch.
	epochStarts map[int32]int64
	// behind is how far the high watermark is below the end, and localStart where the remote tier ends.
	behind, localStart int64
	// cold has fetches below localStart answered with nothing. failure is the error of every fetch.
	cold    bool
	failure errcode.Code
}

func (l *sourceLog) elect(epoch int32) {
	l.epoch = epoch
	l.epochStarts[epoch] = l.end
}

func (l *sourceLog) epochEnd(epoch int32) (found int32, end int64) {
	if epoch > l.epoch {
		return -1, -1
	}
	found = -1
	end = l.end
	for e, start := range l.epochStarts {
		if e <= epoch {
			found = max(found, e)
		} else {
			end = min(end, start)
		}
	}
	if found < 0 {
		found = epoch
	}
	return found, end
}

// fakeSource has one topic. It is guarded by the world's lock.
type fakeSource struct {
	// old makes it Kafka 2.4, without topic ids and DivergingEpoch.
	old, declinesSessions, deniesEpochs bool
	id                                  uuid.UUID
	logs                                []*sourceLog
	// lacksEpochs takes OffsetForLeaderEpoch from its APIs.
	lacksEpochs bool
	// remoteTime, if set, is how long a fetch takes that finds records. It brings those of one partition, and none if it may not wait.
	remoteTime time.Duration
	// abandoned counts the remote reads for which a fetch did not wait.
	abandoned int
	// A broker that is down refuses connections, and one that hangs answers nothing.
	down, hangs map[int32]bool
	sessions    map[int32]*fakeSession
	// fetches counts the requests, listed the partitions in them, and sentBytes the answers' records.
	fetches, listed, sentBytes int
}

type fakeSession struct {
	epoch int32
	order []int32
	reads map[int32]kmsg.FetchRequestTopicPartition
	told  map[int32][2]int64
}

// fakeBroker is a connection to a broker; -1 for any.
type fakeBroker struct {
	w      *world
	id     int32
	closed chan struct{}
}

func (b *fakeBroker) Close() { close(b.closed) }

var errDown = errors.New("connection refused")

func (b *fakeBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	time.Sleep(time.Millisecond)
	w := b.w
	s := &b.w.source
	w.mu.Lock()
	defer w.mu.Unlock()
	if s.hangs[b.id] {
		w.wait(ctx, b.closed, time.Now().Add(10*time.Second), func() bool { return false })
		return nil, context.DeadlineExceeded
	}
	if s.down[b.id] {
		return nil, errDown
	}
	if req.Key() == int16(kmsg.Fetch) {
		// Through the codec, so that only the fields of the version count.
		req.SetVersion(min(req.MaxVersion(), map[bool]int16{true: 11, false: 17}[s.old]))
		sent := &kmsg.FetchRequest{Version: req.GetVersion()}
		if err := sent.ReadFrom(req.AppendTo(nil)); err != nil {
			return nil, err
		}
		resp := &kmsg.FetchResponse{Version: sent.Version}
		return resp, resp.ReadFrom(b.fetch(ctx, sent).AppendTo(nil))
	}
	switch req := req.(type) {
	case *kmsg.MetadataRequest:
		return s.metadata(), nil
	case *kmsg.ListOffsetsRequest:
		resp := &kmsg.ListOffsetsResponse{Version: map[bool]int16{true: 5, false: 9}[s.old], Topics: []kmsg.ListOffsetsResponseTopic{{Topic: topicName}}}
		for _, p := range req.Topics[0].Partitions {
			l := s.logs[p.Partition]
			resp.Topics[0].Partitions = append(resp.Topics[0].Partitions, kmsg.ListOffsetsResponseTopicPartition{
				Partition: p.Partition, ErrorCode: int16(b.refusal(l, p.CurrentLeaderEpoch)),
				Offset: map[int64]int64{-1: l.end - l.behind, -2: l.start, -4: max(l.start, l.localStart)}[p.Timestamp],
			})
		}
		return resp, nil
	case *kmsg.ApiVersionsRequest:
		if s.lacksEpochs {
			return &kmsg.ApiVersionsResponse{}, nil
		}
	case *kmsg.OffsetForLeaderEpochRequest:
		if s.lacksEpochs {
			return nil, errors.New("broker is too old")
		}
		p := req.Topics[0].Partitions[0]
		answer := kmsg.OffsetForLeaderEpochResponseTopicPartition{ErrorCode: int16(b.refusal(s.logs[p.Partition], p.CurrentLeaderEpoch))}
		answer.LeaderEpoch, answer.EndOffset = s.logs[p.Partition].epochEnd(p.LeaderEpoch)
		if s.deniesEpochs {
			answer.ErrorCode = int16(errcode.ClusterAuthorizationFailed)
		}
		return &kmsg.OffsetForLeaderEpochResponse{Topics: []kmsg.OffsetForLeaderEpochResponseTopic{{Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{answer}}}}, nil
	}
	return nil, errors.New("unexpected request")
}

func (s *fakeSource) metadata() *kmsg.MetadataResponse {
	resp := &kmsg.MetadataResponse{Version: 13, ClusterID: new("source"), Topics: []kmsg.MetadataResponseTopic{{Topic: new(topicName), TopicID: s.id}}}
	if s.old {
		resp.Version = 9
		resp.Topics[0].TopicID = uuid.Zero
	}
	for id := range int32(3) {
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: id, Host: strconv.Itoa(int(id)), Port: 1})
	}
	for n, l := range s.logs {
		resp.Topics[0].Partitions = append(resp.Topics[0].Partitions, kmsg.MetadataResponseTopicPartition{Partition: int32(n), Leader: l.leader, LeaderEpoch: l.epoch})
	}
	return resp
}

func (b *fakeBroker) refusal(l *sourceLog, epoch int32) errcode.Code {
	switch {
	case l.leader != b.id:
		return errcode.NotLeaderOrFollower
	case epoch >= 0 && epoch != l.epoch:
		return errcode.FencedLeaderEpoch
	}
	return errcode.None
}

func (b *fakeBroker) fetch(ctx context.Context, req *kmsg.FetchRequest) *kmsg.FetchResponse {
	s := &b.w.source
	resp := &kmsg.FetchResponse{Version: req.Version}
	s.fetches++
	session := s.sessions[req.SessionID]
	switch {
	case req.SessionEpoch <= 0:
		session = &fakeSession{reads: map[int32]kmsg.FetchRequestTopicPartition{}, told: map[int32][2]int64{}}
		if req.SessionEpoch == 0 && !s.declinesSessions {
			resp.SessionID = int32(s.fetches)
			s.sessions[resp.SessionID] = session
		}
	case session == nil || session.epoch != req.SessionEpoch:
		resp.ErrorCode = int16(errcode.FetchSessionIdNotFound)
		return resp
	default:
		resp.SessionID = req.SessionID
	}
	session.epoch++
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			if _, known := session.reads[p.Partition]; !known {
				session.order = append(session.order, p.Partition)
			}
			session.reads[p.Partition] = p
			s.listed++
		}
	}
	for _, t := range req.ForgottenTopics {
		session.order = slices.DeleteFunc(session.order, func(n int32) bool { return n == t.Partitions[0] })
		delete(session.reads, t.Partitions[0])
		delete(session.told, t.Partitions[0])
	}
	var answers []kmsg.FetchResponseTopicPartition
	b.w.wait(ctx, b.closed, time.Now().Add(time.Duration(req.MaxWaitMillis)*time.Millisecond), func() bool {
		answers = b.read(session, int(req.MaxBytes))
		return slices.ContainsFunc(answers, isNews)
	})
	if s.remoteTime > 0 && slices.ContainsFunc(answers, isNews) {
		wait := time.Duration(req.MaxWaitMillis) * time.Millisecond
		b.w.wait(ctx, b.closed, time.Now().Add(min(wait, s.remoteTime)), func() bool { return false })
		if wait < s.remoteTime {
			s.abandoned++
		}
		first := slices.IndexFunc(answers, isNews)
		for i := range answers {
			if i != first || wait < s.remoteTime {
				answers[i].RecordBatches = nil
			}
		}
	}
	topic := kmsg.FetchResponseTopic{Topic: topicName, TopicID: s.id}
	for _, a := range answers {
		if now := [2]int64{a.HighWatermark + 1, a.LogStartOffset}; isNews(a) || now != session.told[a.Partition] {
			session.told[a.Partition] = now
			topic.Partitions = append(topic.Partitions, a)
		}
		s.sentBytes += len(a.RecordBatches)
		if len(a.RecordBatches) > 0 {
			session.order = append(slices.DeleteFunc(session.order, func(n int32) bool { return n == a.Partition }), a.Partition)
		}
	}
	resp.Topics = []kmsg.FetchResponseTopic{topic}
	return resp
}

func isNews(a kmsg.FetchResponseTopicPartition) bool {
	return len(a.RecordBatches) > 0 || a.ErrorCode != 0 || a.DivergingEpoch.EndOffset >= 0
}

func (b *fakeBroker) read(session *fakeSession, room int) (answers []kmsg.FetchResponseTopicPartition) {
	first := true
	for _, n := range session.order {
		p := session.reads[n]
		l := b.w.source.logs[n]
		a := kmsg.NewFetchResponseTopicPartition()
		a.Partition = n
		a.HighWatermark = l.end - l.behind
		a.LogStartOffset = l.start
		a.ErrorCode = int16(max(l.failure, b.refusal(l, p.CurrentLeaderEpoch)))
		found, end := l.epochEnd(p.LastFetchedEpoch)
		switch checks := p.LastFetchedEpoch >= 0; {
		case a.ErrorCode != 0:
		case checks && end >= 0 && p.FetchOffset >= l.start && (found < p.LastFetchedEpoch || end < p.FetchOffset):
			a.DivergingEpoch.Epoch = found
			a.DivergingEpoch.EndOffset = end
		case checks && end < 0 || p.FetchOffset < l.start || p.FetchOffset > l.end:
			a.ErrorCode = int16(errcode.OffsetOutOfRange)
		case !l.cold || p.FetchOffset >= l.localStart:
			a.RecordBatches = l.read(p.FetchOffset, a.HighWatermark, min(room, int(p.PartitionMaxBytes)), first)
			room -= len(a.RecordBatches)
			first = first && len(a.RecordBatches) == 0
		}
		answers = append(answers, a)
	}
	return answers
}
