package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/rpc/transactionclient"
)

// vouching makes the coordinators of transactions answer a question, and counts them.
func (c *cluster) vouching(answer func(q *transactionclient.Question) errcode.Code) *int {
	asked := 0
	c.h.config.AskTransaction = func(q *transactionclient.Question) {
		asked++
		q.Partitions[0].Done(answer(q))
	}
	c.h.config.VerifyTransactions = func(metadata.Reader) bool { return true }
	return &asked
}

func txnCommitRequest(group string) *kmsg.TxnOffsetCommitRequest {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID = "tx"
	req.Group = group
	req.ProducerID = 7
	req.Generation = -1
	topic := kmsg.TxnOffsetCommitRequestTopic{Topic: "a", TopicID: topicID}
	for _, p := range []int32{0, 9} {
		part := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		part.Partition = p
		part.Offset = 5
		part.Metadata = kmsg.StringPtr("m")
		topic.Partitions = append(topic.Partitions, part)
	}
	none := kmsg.TxnOffsetCommitRequestTopic{Topic: "none", TopicID: [16]byte{1}}
	none.Partitions = append(none.Partitions, kmsg.NewTxnOffsetCommitRequestTopicPartition())
	req.Topics = append(req.Topics, topic, none)
	return req
}

// committed is the code for the partition that exists, which comes after those that do not.
func committed(r *kmsg.TxnOffsetCommitResponse) errcode.Code {
	return errcode.Code(r.Topics[0].Partitions[1].ErrorCode)
}

func TestTxnOffsetCommitVersions(t *testing.T) {
	for version := range int16(7) {
		c := newCluster(t)
		asked := c.vouching(func(q *transactionclient.Question) errcode.Code {
			if q.Add != (version >= 5) || q.TransactionalID != "tx" || q.ProducerID != 7 || q.Partitions[0].Topic != "__consumer_offsets" {
				t.Errorf("v%d: got %+v, want a check of __consumer_offsets for tx and producer 7, which adds the partition only from v5 on", version, q)
			}
			return errcode.None
		})
		for range 2 {
			r := send[*kmsg.TxnOffsetCommitResponse](c, version, txnCommitRequest("g"))
			unknown := errcode.UnknownTopicOrPartition
			if version >= 6 {
				unknown = errcode.UnknownTopicId
			}
			if p := r.Topics[0].Partitions; committed(r) != errcode.None || p[0].Partition != 9 || errcode.Code(p[0].ErrorCode) != errcode.UnknownTopicOrPartition {
				t.Fatalf("v%d: got %+v, want the commit to succeed, and UNKNOWN_TOPIC_OR_PARTITION for partition 9", version, r)
			}
			if errcode.Code(r.Topics[1].Partitions[0].ErrorCode) != unknown {
				t.Fatalf("v%d: got %+v, want %v for the second topic", version, r, unknown)
			}
		}
		if *asked != 1 {
			t.Fatalf("v%d: the coordinator was asked %d times", version, *asked)
		}
	}
}

func TestTxnOffsetCommitFailures(t *testing.T) {
	for _, x := range []struct {
		version int16
		answer  errcode.Code
		want    errcode.Code
	}{
		{3, errcode.TransactionAbortable, errcode.InvalidTxnState},
		{4, errcode.TransactionAbortable, errcode.TransactionAbortable},
		{5, errcode.ProducerFenced, errcode.InvalidProducerEpoch},
		{5, errcode.ConcurrentTransactions, errcode.ConcurrentTransactions},
		{5, errcode.NetworkException, errcode.CoordinatorLoadInProgress},
		{1, errcode.NetworkException, errcode.CoordinatorNotAvailable},
		{5, errcode.InvalidProducerIdMapping, errcode.InvalidProducerIdMapping},
	} {
		c := newCluster(t)
		c.vouching(func(*transactionclient.Question) errcode.Code { return x.answer })
		r := send[*kmsg.TxnOffsetCommitResponse](c, x.version, txnCommitRequest("g"))
		if got := committed(r); got != x.want {
			t.Errorf("v%d %s: got %s, want %v", x.version, x.answer, got, x.want)
		}
	}
	c := newCluster(t)
	c.vouching(func(*transactionclient.Question) errcode.Code { return errcode.None })
	if r := send[*kmsg.TxnOffsetCommitResponse](c, 4, txnCommitRequest("")); committed(r) != errcode.InvalidGroupId {
		t.Errorf("got %+v, want INVALID_GROUP_ID", r)
	}
	bad := txnCommitRequest("g")
	bad.ProducerEpoch = -1
	if r := send[*kmsg.TxnOffsetCommitResponse](c, 4, bad); committed(r) != errcode.InvalidProducerEpoch {
		t.Errorf("got %+v, want INVALID_PRODUCER_EPOCH", r)
	}
	bad.ProducerID = -1
	if r := send[*kmsg.TxnOffsetCommitResponse](c, 4, bad); committed(r) != errcode.InvalidProducerIdMapping {
		t.Errorf("got %+v, want INVALID_PRODUCER_ID_MAPPING", r)
	}
	bad.TransactionalID = ""
	if r := send[*kmsg.TxnOffsetCommitResponse](c, 4, bad); committed(r) != errcode.InvalidRequest {
		t.Errorf("got %+v, want INVALID_REQUEST", r)
	}
}

// TestMarkerBetweenQuestionAndCommit: the coordinator is asked again, and its later answer counts.
func TestMarkerBetweenQuestionAndCommit(t *testing.T) {
	c := newCluster(t)
	times := 0
	c.vouching(func(*transactionclient.Question) errcode.Code {
		times++
		if times > 1 {
			return errcode.TransactionAbortable
		}
		send[*kmsg.WriteTxnMarkersResponse](c, 2, markersOf(0, sentShard))
		return errcode.None
	})
	r := send[*kmsg.TxnOffsetCommitResponse](c, 4, txnCommitRequest("g"))
	if got := committed(r); got != errcode.TransactionAbortable || times != 2 {
		t.Fatalf("got %v, %v, want TransactionAbortable, times 2", got, times)
	}
}

func TestVerificationMayBeOff(t *testing.T) {
	c := newCluster(t)
	asked := c.vouching(func(*transactionclient.Question) errcode.Code { return errcode.TransactionAbortable })
	c.h.config.VerifyTransactions = func(metadata.Reader) bool { return false }
	if r := send[*kmsg.TxnOffsetCommitResponse](c, 4, txnCommitRequest("g")); committed(r) != errcode.None || *asked != 0 {
		t.Fatalf("got %+v, want the commit to succeed without a verification; there were %d", r, *asked)
	}
	// What is added has to be added all the same.
	if r := send[*kmsg.TxnOffsetCommitResponse](c, 5, txnCommitRequest("h")); committed(r) != errcode.None || *asked != 0 {
		t.Fatalf("the transaction is open already: %+v", r)
	}
}

func TestCommitsOfTenantsAreAlwaysVerified(t *testing.T) {
	c := newCluster(t)
	c.vouching(func(*transactionclient.Question) errcode.Code { return errcode.TransactionAbortable })
	c.h.config.VerifyTransactions = func(metadata.Reader) bool { return false }
	if got := committed(send[*kmsg.TxnOffsetCommitResponse](c, 4, txnCommitRequest("_t1aaaaa-g"))); got != errcode.TransactionAbortable {
		t.Fatalf("got %v, want TransactionAbortable", got)
	}
}

func markersOf(epoch int16, partitions ...int32) *kmsg.WriteTxnMarkersRequest {
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	req.Markers = []kmsg.WriteTxnMarkersRequestMarker{{
		ProducerID: 7, ProducerEpoch: epoch, Committed: true,
		Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "__consumer_offsets", Partitions: partitions}},
	}}
	return req
}

func TestWriteTxnMarkersVersions(t *testing.T) {
	for version := int16(1); version <= 2; version++ {
		c := newCluster(t)
		c.vouching(func(*transactionclient.Question) errcode.Code { return errcode.None })
		send[*kmsg.TxnOffsetCommitResponse](c, 4, txnCommitRequest("g"))
		r := send[*kmsg.WriteTxnMarkersResponse](c, version, markersOf(0, sentShard, 0))
		p := r.Markers[0].Topics[0].Partitions
		if r.Markers[0].ProducerID != 7 || p[0].ErrorCode != 0 || errcode.Code(p[1].ErrorCode) != errcode.UnknownTopicOrPartition {
			t.Fatalf("got %+v, want for producer 7 no error in the first partition and UNKNOWN_TOPIC_OR_PARTITION in the second", r)
		}
		fetch := kmsg.NewPtrOffsetFetchRequest()
		fetch.Groups = []kmsg.OffsetFetchRequestGroup{{Group: "g", MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "a", Partitions: []int32{0}}}}}
		fetch.RequireStable = true
		if f := send[*kmsg.OffsetFetchResponse](c, 8, fetch); f.Groups[0].Topics[0].Partitions[0].Offset != 5 {
			t.Fatalf("got %+v, want the offset 5", f)
		}
		for _, x := range []struct {
			id    int64
			epoch int16
			want  errcode.Code
		}{{-1, 0, errcode.UnknownServerError}, {1, -1, errcode.UnknownServerError}, {1, -5, errcode.InvalidProducerEpoch}} {
			bad := markersOf(0, sentShard)
			bad.Markers[0].ProducerID = x.id
			bad.Markers[0].ProducerEpoch = x.epoch
			if r := send[*kmsg.WriteTxnMarkersResponse](c, version, bad); errcode.Code(r.Markers[0].Topics[0].Partitions[0].ErrorCode) != x.want {
				t.Fatalf("%+v, want %s", r, x.want.Name())
			}
		}
	}
	c := newCluster(t)
	c.failure = errcode.CoordinatorLoadInProgress.Err()
	if r := send[*kmsg.WriteTxnMarkersResponse](c, 2, markersOf(0, sentShard)); errcode.Code(r.Markers[0].Topics[0].Partitions[0].ErrorCode) != errcode.NotLeaderOrFollower {
		t.Fatalf("got %+v, want NOT_LEADER_OR_FOLLOWER", r)
	}
}
