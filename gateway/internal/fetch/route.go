package fetch

import (
	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/topicusage"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// route finds the node of each partition by the newest image, or gives it the result that says why it has none.
func (f *fetching) route() {
	f.image = f.h.Image()
	f.view = nil
	f.failed = false
	img := f.r.Topics(f.image)
	f.checkWatch(img)
	f.noteParked()
	for i := range f.reads {
		f.routePartition(img, i)
	}
}

// routePartition makes its checks in Kafka's order, which decides the error code.
func (f *fetching) routePartition(img metadata.Reader, i int) {
	read := &f.reads[i]
	at := &f.places[i]
	at.node = noNode
	at.unknown = false
	topic, partition := inbound.PartitionOf(img, read.TopicID, read.Topic, read.Partition)
	namesByID := f.r.Version >= 13
	switch {
	case !f.q.fromConsumer() && f.r.Access.DeniesReplication():
		f.skipUnknown(i, errcode.TopicAuthorizationFailed)
	case namesByID && (!f.r.Conn.Sees(topic) || read.TopicID.IsZero()):
		if code := unknownIDCode(img, read); code == errcode.InconsistentTopicId {
			f.refuse(i, code)
		} else {
			f.skipUnknown(i, code)
		}
	case f.q.fromConsumer() && f.r.Access.DeniesTopic(topic, read.Topic):
		f.skipUnknown(i, errcode.TopicAuthorizationFailed)
	case partition == nil:
		f.skipUnknown(i, errcode.UnknownTopicOrPartition)
	case f.r.IsWithheld(f.image, topic.ID):
		f.skipUnknown(i, errcode.OffsetNotAvailable)
	case f.image.Mirrors().Topic(topic.ID).RefusesReaders(read.Partition):
		f.refuse(i, errcode.PolicyViolation)
	default:
		at.topic = topic
		read.KnownAs = topic.Name
		f.h.NoteUse(f.r, topic.ID, topicusage.Read)
		f.routeToReplica(i, partition)
	}
}

// routeToReplica chooses the node of a partition that the client may read.
func (f *fetching) routeToReplica(i int, partition *metadata.Partition) {
	if code := f.check(i, partition); code != errcode.None {
		f.refuse(i, code)
		return
	}
	node, sendAway := f.chooseReplica(i, partition, noNode)
	switch {
	case sendAway:
		f.refuse(i, errcode.None)
		f.results[i].PreferredReadReplica = node
		f.places[i].sentAway = true
	case node == noNode:
		f.refuse(i, errcode.NotLeaderOrFollower)
	default:
		f.places[i].node = node
	}
}

// skipUnknown fails a partition that does not exist for this client. As in Kafka, the fetch still waits for the others.
func (f *fetching) skipUnknown(i int, code errcode.Code) {
	f.places[i].unknown = true
	f.results[i] = failedResult(code)
}

// refuse fails a partition with an error that the client must act on, so the fetch waits no longer.
func (f *fetching) refuse(i int, code errcode.Code) {
	f.failed = true
	f.places[i].node = noNode
	f.results[i] = failedResult(code)
}
