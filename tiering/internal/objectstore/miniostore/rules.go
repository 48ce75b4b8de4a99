package miniostore

import (
	"cmp"
	"context"

	"github.com/minio/minio-go/v7"

	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

var _ blob.Ruled = (*Store)(nil)

// Versioning implements blob.Ruled.
func (s *Store) Versioning(ctx context.Context) (string, error) {
	out, err := s.core.GetBucketVersioning(ctx, s.settings.Bucket)
	return out.Status, s.failed("get", "versioning", err)
}

// ObjectLock implements blob.Ruled.
func (s *Store) ObjectLock(ctx context.Context) (blob.Lock, error) {
	status, mode, validity, unit, err := s.core.GetObjectLockConfig(ctx, s.settings.Bucket)
	if err != nil {
		return blob.Lock{}, s.failed("get", "object-lock", err)
	}
	lock := blob.Lock{Enabled: status == minio.Enabled}
	if mode != nil && validity != nil && unit != nil {
		lock.Mode = string(*mode)
		lock.Days = int(*validity)
		if *unit == minio.Years {
			lock.Days *= 365
		}
	}
	return lock, nil
}

// Lifecycle implements blob.Ruled.
func (s *Store) Lifecycle(ctx context.Context) ([]blob.Rule, error) {
	out, err := s.core.GetBucketLifecycle(ctx, s.settings.Bucket)
	if err != nil {
		return nil, s.failed("get", "lifecycle", err)
	}
	var rules []blob.Rule
	for _, r := range out.Rules {
		if r.Status != minio.Enabled || !r.RuleFilter.Tag.IsEmpty() || len(r.RuleFilter.And.Tags) > 0 {
			continue
		}
		rule := blob.Rule{
			ID:              r.ID,
			Prefix:          cmp.Or(r.RuleFilter.And.Prefix, r.RuleFilter.Prefix, r.Prefix),
			Expires:         !r.Expiration.IsDaysNull() || !r.Expiration.IsDateNull(),
			ExpiresVersions: !r.NoncurrentVersionExpiration.IsDaysNull(),
		}
		if class := r.Transition.StorageClass; class != "" {
			rule.Classes = []string{class}
		}
		rules = append(rules, rule)
	}
	return rules, nil
}
