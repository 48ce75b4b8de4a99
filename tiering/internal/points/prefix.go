package points

import (
	"context"
	"fmt"

	tieringv1 "chancery.example/chancery.git/proto/tiering/v1"
	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// Instances have different prefixes while rsm.config.prefix is being changed. The points that the cluster reports are those of the
// writer, which has the first shard, so all work on points is done under its prefix.

// writersPrefix fails until the writer has declared its file, and in a cluster of one process.
func (e *Env) writersPrefix() (string, bool) {
	image := e.Metadata.Image()
	return clustersettings.Read(image).StorePrefix(image.Shard(metadata.RemoteLogShard, 0).Owner)
}

// writersBucket returns where the reported points are.
func (e *Env) writersBucket() Bucket {
	if prefix, known := e.writersPrefix(); known {
		return e.Bucket.under(prefix)
	}
	return e.Bucket
}

// PackForWriter is pack on another instance than the writer's. After a refusal, the writer copies by itself.
func (e *Env) PackForWriter(ctx context.Context, req *tieringv1.PackRequest) (*tieringv1.PackResponse, error) {
	prefix, known := e.writersPrefix()
	if !known {
		return nil, errcode.UnsupportedVersion.Errorf("this instance does not know the writer's rsm.config.prefix")
	}
	theirs := *e
	theirs.Bucket = e.Bucket.under(prefix)
	result, err := theirs.pack(ctx, req)
	if result.storeFailure != nil {
		result.resp.StoreFailure = textOf(result.storeFailure)
	}
	return result.resp, err
}

// findPacks makes sure that another instance has stored a step where the point will look for it. One before 0.9 uses its own prefix
// and store. All packs of a step go to one place, so one read is enough.
func (w *Writer) findPacks(ctx context.Context, resp *tieringv1.PackResponse) error {
	for _, r := range resp.GetRanges() {
		if len(r.GetPieces()) == 0 {
			continue
		}
		if _, err := w.Bucket.get(ctx, r.GetPieces()[0].GetKey(), 0, 1); err != nil {
			return fmt.Errorf("read what it has stored: %w", err)
		}
		return nil
	}
	return nil
}
