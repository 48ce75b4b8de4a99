package points

import (
	"context"
	"fmt"
	"testing"

	storagev1 "chancery.example/chancery.git/proto/storage/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/cluster/storage"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/internaltopic"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// busyNode has logs that all grow by one record between any two answers. Each record refers to the one at the same offset in the next
// log, as the commit of a plain consumer does to what it has just read.
type busyNode struct {
	storage.Node
	end int64
}

func (n *busyNode) DescribeTier(_ context.Context, req *storagev1.DescribeTierRequest) (*storagev1.DescribeTierResponse, error) {
	n.end++
	resp := new(storagev1.DescribeTierResponse)
	for range req.GetPartitions() {
		resp.Partitions = append(resp.Partitions, &storagev1.TierDescription{HighWatermark: n.end})
	}
	return resp, nil
}

func cutterOf(e *Env, node storage.Node) *cutter {
	e.Nodes = func(int32) (storage.Node, error) { return node, nil }
	image := e.Metadata.Image()
	return &cutter{
		Env: e, image: image, logs: map[partition]cutLog{},
		currentImage: func(context.Context) (*metadata.Image, error) { return image, nil },
	}
}

func TestACutHasAllThatItsLogsReferTo(t *testing.T) {
	names := []string{internaltopic.ConsumerOffsets, north + "orders", north + configdef.SchemaTopic, internaltopic.RemoteLogMetadata}
	var records []metarecord.Record
	for _, name := range names {
		records = append(records, topicRecords(name, uuid.Random())...)
	}
	e, _ := envOf(t, records...)
	c := cutterOf(e, new(busyNode))
	succeed(t, c.run(t.Context()))

	result := c.result(c.image)
	ends := map[string]int64{}
	for _, topic := range result.topics {
		ends[topic.Name] = topic.logs[0].GetHighWatermark()
	}
	for i, name := range names {
		if want := int64(i + 1); ends[name] != want {
			t.Errorf("%s was read in turn %d, want %d", name, ends[name], want)
		}
	}
	if len(result.doubts) > 0 || !c.hasAnswers() {
		t.Errorf("got the doubts %v and answers=%t, want an atomic cut", result.doubts, c.hasAnswers())
	}
}

func TestACutDoubtsALeaderThatMayNotKnowAllThatIsCommitted(t *testing.T) {
	for highWatermark, want := range map[int64]bool{9: true, 10: false} {
		d := &storagev1.TierDescription{
			LeaderEpoch: 3, HighWatermark: highWatermark, LogEndOffset: 12, Epochs: []*storagev1.EpochStart{{}, {Epoch: 3, StartOffset: 10}},
		}
		if got := isCatchingUp(d); got != want {
			t.Errorf("at the high watermark %d: got %t, want %t", highWatermark, got, want)
		}
	}
}

func TestACutCopiesATopicUnlessItIsExcluded(t *testing.T) {
	id := uuid.Random()
	excluding := func(excluded bool) *Env {
		config := configRecord(metadata.ResourceTopic, "orders", string(configdef.RecoveryPointsExclude), fmt.Sprint(excluded))
		e, _ := envOf(t, append(topicRecords("orders", id), config)...)
		return e
	}
	for _, x := range []struct{ before, after, doubted bool }{{false, false, false}, {true, true, false}, {true, false, true}} {
		c := cutterOf(excluding(x.after), new(busyNode))
		c.image = excluding(x.before).Metadata.Image()
		succeed(t, c.run(t.Context()))
		got := c.result(c.image)
		if topic := got.topics[0]; topic.rules.excluded != x.after || topic.Restoring || (len(got.doubts) > 0) != x.doubted {
			t.Errorf("%+v: got %+v and the doubts %v", x, topic, got.doubts)
		}
	}
}
