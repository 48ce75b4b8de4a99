package syncer

import (
	"cmp"
	"context"
	"maps"
	"time"

	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/mirror"
	"chancery.example/chancery.git/services/kafka/report"
	"chancery.example/chancery.git/services/lib/reportrpc"
	"chancery.example/chancery.git/services/lib/storage"
	"chancery.example/chancery.git/services/mirroring/internal/plan"
)

// Provide adds the reports about links.
func (s *Syncer) Provide(sources *reportrpc.Sources) {
	reportrpc.Provide(sources, report.Links, s.links)
	reportrpc.Provide(sources, report.LinkPreview, s.preview)
}

func (s *Syncer) running() map[string]*worker {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.workers)
}

// links has a row for each link that this instance serves.
func (s *Syncer) links(_ context.Context, q report.Query) (result report.Result[report.MirrorLink]) {
	workers, image := s.running(), s.cluster.Metadata.Image()
	for _, link := range image.Mirrors().Links() {
		if w := workers[link.Name]; w != nil && (q.Link == "" || q.Link == link.Name) {
			row := w.status.report(plan.MirrorsOf(image, link))
			row.Link, row.Instance = *link, s.cluster.ID
			result.Rows = append(result.Rows, row)
		}
	}
	return result
}

func (s *Syncer) preview(ctx context.Context, q report.Query) (result report.Result[report.SourceTopic]) {
	if q.ProposedLink == nil {
		return result
	}
	// The reason for a silent source must reach the gateway before that gives up.
	ctx, cancel := context.WithTimeout(ctx, reportrpc.Timeout-time.Second/2)
	defer cancel()
	var err error
	if result.Rows, err = s.previewLink(ctx, *q.ProposedLink); err != nil {
		result.Missing = []string{"The source cannot be used: " + err.Error() + "."}
	}
	return result
}

func (s *Syncer) previewLink(ctx context.Context, link mirror.Link) (rows []report.SourceTopic, err error) {
	image := s.cluster.Metadata.Image()
	if link.Prefix = ""; image.Tenants().Named(link.Tenant) != nil {
		link.Prefix = image.Tenants().Named(link.Tenant).Prefix
	}
	r, err := openRemote(s.settings.credentialsDir, &link)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	topics, _, err := describeTopics(ctx, r, &link, nil)
	if err != nil {
		return nil, err
	}
	names, err := selectTopics(ctx, &link, topics)
	if err != nil {
		return nil, err
	}
	var partitions []kafka.TopicPartition
	for _, name := range names {
		partitions = append(partitions, plan.PartitionsOf(name, 0, len(topics[name].Epochs))...)
	}
	_, unreadable := r.configs(ctx, names)
	starts, startErr := r.starts(ctx, partitions, link.Start())
	ends, endErr := r.listOffsets(ctx, partitions, mirror.Latest, storage.ReadUncommitted)
	own := plan.MirrorsOf(image, &link)
	for _, name := range names {
		row := report.SourceTopic{Topic: name, Partitions: int32(len(topics[name].Epochs)), Replicas: topics[name].Replicas}
		if own[name].Local == nil {
			row.Skipped = plan.Obstacle(image, &link, topics[name])
		}
		if err := unreadable[name]; err != nil && row.Skipped == "" {
			row.Skipped = "its configs cannot be read: " + err.Error()
		}
		for _, p := range plan.PartitionsOf(name, 0, int(row.Partitions)) {
			start, hasStart := starts[p]
			if end, hasEnd := ends[p]; hasStart && hasEnd {
				row.Records += max(end-start, 0)
			} else if row.Skipped == "" {
				row.Skipped = "its offsets are not known: " + orNoAnswer(cmp.Or(startErr, endErr)).Error()
			}
		}
		rows = append(rows, row)
	}
	return rows, nil
}
