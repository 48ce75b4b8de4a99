package miniostore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/xml"
	"io"
	"net/http"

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
	var document bytes.Buffer
	out, err := s.core.GetBucketLifecycle(context.WithValue(ctx, bodyCopyKey{}, &document), s.settings.Bucket)
	if err != nil {
		return nil, s.failed("get", "lifecycle", err)
	}
	// MinIO's client keeps only the last transition of each rule.
	var whole struct {
		Rules []struct {
			Classes []string `xml:"Transition>StorageClass"`
		} `xml:"Rule"`
	}
	if err := xml.Unmarshal(document.Bytes(), &whole); err != nil {
		return nil, s.failed("get", "lifecycle", err)
	}
	var rules []blob.Rule
	for i, r := range out.Rules {
		if r.Status != minio.Enabled || !r.RuleFilter.Tag.IsEmpty() || len(r.RuleFilter.And.Tags) > 0 {
			continue
		}
		rules = append(rules, blob.Rule{
			ID:              r.ID,
			Prefix:          cmp.Or(r.RuleFilter.And.Prefix, r.RuleFilter.Prefix, r.Prefix),
			Expires:         !r.Expiration.IsDaysNull() || !r.Expiration.IsDateNull(),
			ExpiresVersions: !r.NoncurrentVersionExpiration.IsDaysNull(),
			Classes:         whole.Rules[i].Classes,
		})
	}
	return rules, nil
}

// bodyCopyKey is the key of a *bytes.Buffer in a request's context.
type bodyCopyKey struct{}

// copyingTransport copies a response's body into the request's buffer, if that has one.
type copyingTransport struct{ http.RoundTripper }

func (t copyingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(r)
	if buffer, ok := r.Context().Value(bodyCopyKey{}).(*bytes.Buffer); ok && err == nil {
		buffer.Reset()
		resp.Body = struct {
			io.Reader
			io.Closer
		}{io.TeeReader(resp.Body, buffer), resp.Body}
	}
	return resp, err
}
