package s3store

import (
	"cmp"
	"context"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

var _ blob.Ruled = (*Store)(nil)

// Versioning implements blob.Ruled.
func (s *Store) Versioning(ctx context.Context) (string, error) {
	out, err := s.client.GetBucketVersioning(ctx, &s3.GetBucketVersioningInput{Bucket: &s.settings.Bucket})
	if err != nil {
		return "", s.failed("get", "versioning", err)
	}
	return string(out.Status), nil
}

// ObjectLock implements blob.Ruled.
func (s *Store) ObjectLock(ctx context.Context) (blob.Lock, error) {
	out, err := s.client.GetObjectLockConfiguration(ctx, &s3.GetObjectLockConfigurationInput{Bucket: &s.settings.Bucket})
	if err != nil || out.ObjectLockConfiguration == nil {
		return blob.Lock{}, s.failed("get", "object-lock", err)
	}
	lock := blob.Lock{Enabled: out.ObjectLockConfiguration.ObjectLockEnabled == types.ObjectLockEnabledEnabled}
	if r := out.ObjectLockConfiguration.Rule; r != nil && r.DefaultRetention != nil {
		lock.Mode = string(r.DefaultRetention.Mode)
		lock.Days = int(aws.ToInt32(r.DefaultRetention.Days) + 365*aws.ToInt32(r.DefaultRetention.Years))
	}
	return lock, nil
}

// Lifecycle implements blob.Ruled.
func (s *Store) Lifecycle(ctx context.Context) ([]blob.Rule, error) {
	out, err := s.client.GetBucketLifecycleConfiguration(ctx, &s3.GetBucketLifecycleConfigurationInput{Bucket: &s.settings.Bucket})
	if err != nil {
		return nil, s.failed("get", "lifecycle", err)
	}
	var rules []blob.Rule
	for _, r := range out.Rules {
		filter := cmp.Or(r.Filter, &types.LifecycleRuleFilter{})
		and := cmp.Or(filter.And, &types.LifecycleRuleAndOperator{})
		if r.Status != types.ExpirationStatusEnabled || filter.Tag != nil || len(and.Tags) > 0 {
			continue
		}
		rule := blob.Rule{
			ID:              aws.ToString(r.ID),
			Prefix:          cmp.Or(aws.ToString(and.Prefix), aws.ToString(filter.Prefix), aws.ToString(r.Prefix)), //nolint:staticcheck // Old rules have it.
			Expires:         r.Expiration != nil && (aws.ToInt32(r.Expiration.Days) > 0 || r.Expiration.Date != nil),
			ExpiresVersions: r.NoncurrentVersionExpiration != nil,
		}
		for _, t := range r.Transitions {
			rule.Classes = append(rule.Classes, string(t.StorageClass))
		}
		rules = append(rules, rule)
	}
	return rules, nil
}
