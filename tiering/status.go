package tiering

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/lib/clients/tieringclient"
	"chancery.example/chancery.git/services/lib/metadata"
	"chancery.example/chancery.git/tiering/internal/objectstore"
)

// Status is what this instance knows of the partitions that it manages, by name.
func (s *Server) Status() []tieringclient.PartitionStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := make([]tieringclient.PartitionStatus, 0, len(s.tasks))
	if len(s.tasks) == 0 {
		return out // the store may not be open yet
	}
	unreadable, storeFailure := s.unreadable(), s.storeFailure()
	image, notOwner := s.image.Load(), s.notOwner()
	for p, t := range s.tasks {
		number, _ := shardOf(image, p)
		out = append(out, tieringclient.PartitionStatus{
			Topic: t.topic, Partition: p.Partition, RemoteSegments: t.lag.RemoteSegments, RemoteBytes: t.lag.RemoteBytes, CopyLagSegments: t.lag.CopySegments,
			CopyLagBytes: t.lag.CopyBytes, Reason: t.lag.Reason, Failure: t.lag.Failure, Failures: t.failures,
			Unreadable: unreadable[p], LostOffsets: t.lag.LostOffsets, StoreFailure: storeFailure, NotOwner: notOwner[number],
			ExpiredSegments: t.lag.ExpiredSegments, ExpiredBytes: t.lag.ExpiredBytes, DeleteFailure: t.lag.DeleteFailure,
			DeleteLagSegments: t.lag.DeleteSegments + t.lag.UnmarkedSegments, ShownTopic: ShownTopic(image, t.topic),
			Check: s.objectsOf(p, t).Report(time.Now()), OldestMs: t.lag.OldestMs,
		})
	}
	slices.SortFunc(out, func(a, b tieringclient.PartitionStatus) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return out
}

// undeleted names the segments of a partition that the store refuses to delete; it is empty if there are none.
func (s *Server) undeleted(p kafka.TopicIDPartition) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.tasks[p]
	if t == nil || !t.lag.DeleteRefused {
		return ""
	}
	return fmt.Sprintf("remote segments of partition %d are left (%d in all): %s", p.Partition, t.lag.DeleteSegments, t.lag.DeleteFailure)
}

// blockedDeletions reports for each kind of object whether this instance fails to delete it. A drill is meant to delete nothing.
func (s *Server) blockedDeletions() map[string]bool {
	if s.unconfirmed() {
		return nil
	}
	blocked := map[string]bool{"segments": s.whyNotOwner() != ""}
	if w := s.pointsWriter(); w != nil {
		blocked["points"] = strings.HasPrefix(w.State().Failure, report.CannotDelete)
	}
	if r := s.relay.Load(); r != nil {
		blocked["relay"] = r.State().Undeleted != ""
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.tasks {
		if t.lag.DeleteFailure != "" {
			blocked["segments"] = true
		}
	}
	return blocked
}

// unreadable returns the segments and index objects whose last read failed, by partition. The mutex is held.
func (s *Server) unreadable() map[kafka.TopicIDPartition][]tieringclient.UnreadableSegment {
	if s.reader == nil {
		return nil
	}
	out := map[kafka.TopicIDPartition][]tieringclient.UnreadableSegment{}
	for _, f := range s.reader.Failures() {
		p := kafka.TopicIDPartition{TopicID: f.Segment.TopicID, Partition: f.Segment.Partition}
		out[p] = append(out[p], tieringclient.UnreadableSegment{
			Segment: f.Segment.ID.String(), StartOffset: f.Segment.BaseOffset, EndOffset: f.Segment.EndOffset,
			Reason: objectstore.KindName(f.Err), Failure: f.Err.Error(),
		})
	}
	for p, t := range s.tasks {
		if x := t.lag.UnreadableIndex; x != nil {
			out[p] = append(out[p], tieringclient.UnreadableSegment{
				Segment: x.Index.Object.ID.String(), StartOffset: x.Index.StartOffset, EndOffset: x.Index.EndOffset,
				Reason: objectstore.KindName(x), Failure: x.Error(),
			})
		}
	}
	return out
}

// storeFailure returns why the object store cannot be used, or "".
func (s *Server) storeFailure() string {
	if err := s.StoreUnavailable(); err != nil {
		return err.Error()
	}
	return ""
}

// RemoteSizes lists the size of each partition's remote segments, including those that wait for deletion. With recovery points
// those wait for a day, so they are left out: deleting must free a tenant's room.
func (s *Server) RemoteSizes(add func(topic string, bytes int64)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.tasks {
		if s.keepsPoints() {
			add(t.topic, t.lag.RemoteBytes)
		} else {
			add(t.topic, t.lag.SizeBytes)
		}
	}
}

// ShownTopic returns a tenant's topic as tables show it, such as @acme/orders. It is empty for any other topic.
func ShownTopic(image *metadata.Image, topic string) string {
	t := image.Tenants().Get(tenant.PrefixOf(topic))
	if t == nil {
		return ""
	}
	return tenant.LoginName(t.Name, t.Prefix.Cut(topic)) // Topics and users have the same form.
}
