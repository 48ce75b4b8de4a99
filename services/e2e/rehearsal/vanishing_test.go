package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/s3"
)

// vanishingPartitions is how many partitions of the archive lose an object.
const vanishingPartitions = 4

// closedSegment is one whose upload the store has refused. The keys of all attempts begin with keyPrefix.
type closedSegment struct {
	base      int64
	keyPrefix string
}

// deleteObjects deletes objects of the archive behind the cluster's back, while the replicas still have their segments.
//
// Local retention closes the archive's segments, and would delete each right after its upload. So the store refuses some uploads
// until that retention has been raised.
func (r *onChart) deleteObjects(t testing.TB) {
	a, runs := running[*archive](r.rehearsal)
	if !runs {
		say("without the archive, no object is deleted")
		return
	}
	keepLocally := func(d time.Duration) {
		r.media.admin.run(t, "configs set topic %s local.retention.ms=%d", archiveTopic, d.Milliseconds())
	}
	store := r.cluster.store
	segments := store.refuseUploads(t, a.topicID(t), func() { keepLocally(time.Hour) })
	a.awaitOffsets(t, "the uploads", segments, (*kadm.Client).ListLatestRemoteOffsets, 0)
	local := a.list(t, (*kadm.Client).ListLocalLogStartOffsets)[archiveTopic]
	for partition, s := range segments {
		if local[partition] > s.base {
			t.Fatalf("offset %d of partition %d has left the disks, although local retention was raised", s.base, partition)
		}
		store.deleteAll(t, s.keyPrefix)
	}
	keepLocally(chosenScale().localRetention)
	local = a.awaitOffsets(t, "local retention", segments, (*kadm.Client).ListLocalLogStartOffsets, 1)
	for partition, s := range segments {
		a.readRange(t, partition, s.base, local[partition])
	}
	r.awaitDiagnosis(t, "remote-repaired", true)
	r.awaitDiagnosis(t, "remote-lost", false)
}

func (a *archive) topicID(t testing.TB) uuid.UUID {
	admin := kadm.NewClient(a.tenant.app.client(t))
	defer admin.Close()
	topics, err := admin.ListTopics(t.Context(), archiveTopic)
	testkit.Must(t, errors.Join(err, topics.Error()))
	return uuid.UUID(topics[archiveTopic].ID)
}

// refuseUploads refuses the next segment of some of a topic's partitions, until it has enough of them and has called a function.
func (s *store) refuseUploads(t testing.TB, topic uuid.UUID, meanwhile func()) (refused map[int32]closedSegment) {
	key := regexp.MustCompile(fmt.Sprintf(`^/%s/(.*/%s/(\d+)/(\d+)-).*\.seg$`, storeName, topic))
	var mu sync.Mutex
	segments := map[int32]closedSegment{}
	defer s.proxy.Script(s.admit)
	s.proxy.Script(func(op string, r *http.Request) s3.Fault {
		match := key.FindStringSubmatch(r.URL.Path)
		if match == nil || r.Method != http.MethodPut {
			return s.admit(op, r)
		}
		partition, _ := strconv.ParseInt(match[2], 10, 32)
		base, _ := strconv.ParseInt(match[3], 10, 64)
		mu.Lock()
		defer mu.Unlock()
		if _, chosen := segments[int32(partition)]; !chosen && len(segments) == vanishingPartitions {
			return s.admit(op, r)
		}
		segments[int32(partition)] = closedSegment{base, match[1]}
		return s3.Fault{Status: http.StatusInternalServerError, Code: "InternalError"}
	})
	await(t, "closed segments", func() error {
		mu.Lock()
		defer mu.Unlock()
		refused = maps.Clone(segments)
		if len(refused) < vanishingPartitions {
			return fmt.Errorf("got %d, want %d", len(refused), vanishingPartitions)
		}
		return nil
	})
	meanwhile()
	return refused
}

// deleteAll deletes the objects under a prefix, past the proxy.
func (s *store) deleteAll(t testing.TB, prefix string) {
	client, err := minio.New(s.address, &minio.Options{Creds: credentials.NewStaticV4(storeName, password, ""), Region: s3.Region})
	testkit.Must(t, err)
	deleted := 0
	for object := range client.ListObjects(t.Context(), storeName, minio.ListObjectsOptions{Prefix: prefix}) {
		testkit.Must(t, object.Err)
		testkit.Must(t, client.RemoveObject(t.Context(), storeName, object.Key, minio.RemoveObjectOptions{}))
		deleted++
	}
	if deleted == 0 {
		t.Fatalf("the store has no object under %s", prefix)
	}
}

// awaitOffsets waits until one kind of offset is at least a distance beyond each segment's base, and returns it for all partitions.
func (a *archive) awaitOffsets(t testing.TB, what string, segments map[int32]closedSegment,
	kind func(*kadm.Client, context.Context, ...string) (kadm.ListedOffsets, error), distance int64,
) (all []int64) {
	await(t, what, func() error {
		all = a.list(t, kind)[archiveTopic]
		for partition, s := range segments {
			if all[partition] < s.base+distance {
				return fmt.Errorf("partition %d is at offset %d, want %d", partition, all[partition], s.base+distance)
			}
		}
		return nil
	})
	return all
}

// readRange demands each offset, without an error. The archive's own reader is at the end of the log, and would miss nothing.
func (a *archive) readRange(t testing.TB, partition int32, from, end int64) {
	client := a.tenant.app.client(t, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{archiveTopic: {partition: kgo.NewOffset().At(from)}}))
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), chosenScale().patience)
	defer cancel()
	for next := from; next < end; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("at offset %d of partition %d: %v", next, partition, err)
		}
		for _, record := range fetches.Records() {
			if record.Offset != next {
				t.Fatalf("partition %d: got offset %d, want %d", partition, record.Offset, next)
			}
			next++
		}
	}
}
