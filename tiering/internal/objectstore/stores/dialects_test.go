package stores_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/stores"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
)

// bucketAt returns settings for the bucket "segments", with multipart uploads above 2 MiB.
func bucketAt(endpoint string) map[string]string {
	return map[string]string{
		"bucket": "segments", "endpoint": endpoint, "region": s3.Region, "access.key": s3.AccessKey, "secret.key": s3.SecretKey,
		"put.max.bytes": "2097152", "part.size.bytes": "5242880",
	}
}

// TestExternalStore runs the contract against a store of your own; see docs/reference/testing.md.
func TestExternalStore(t *testing.T) {
	given := s3.External(t)
	if given == nil {
		t.Skip("CHANCERY_TEST_STORE is not set")
	}
	settings := bucketAt("")
	maps.Copy(settings, given)
	for _, client := range []string{"s3", "minio"} {
		t.Run(client, func(t *testing.T) {
			storetest.Run(t, func(t *testing.T) objectstore.Manager {
				return openLogging(t, client, settings, t.Output())
			})
		})
	}
}

func TestStoresThatLackAFeature(t *testing.T) {
	t.Parallel()
	server := s3.Start(t, false)
	server.CreateBucket(t, "segments")
	for _, dialect := range s3.Dialects() {
		for _, client := range []string{"s3", "minio"} {
			t.Run(client+" "+dialect.Name, func(t *testing.T) {
				proxy := s3.NewProxy(t, server.Endpoint)
				var refusals atomic.Int64
				proxy.Script(func(op string, r *http.Request) s3.Fault {
					f := dialect.Script(op, r)
					if f.Status != 0 {
						refusals.Add(1)
					}
					return f
				})
				m := open(t, client, bucketAt(proxy.Endpoint))
				topic := uuid.Random()
				for range 2 {
					refusals.Store(0)
					for _, size := range []int{1000, 2<<20 + 1} {
						s, d, _ := storetest.Segment(topic, 0, size)
						storetest.Copy(t, m, s, d)
						if errs := m.DeleteLogSegmentData(t.Context(), []*objectstore.SegmentMetadata{s}); errs != nil {
							t.Fatalf("delete: %v", errs)
						}
					}
				}
				if n := refusals.Load(); n > 0 {
					t.Errorf("%d requests refused in the second round, want none", n)
				}
				stale, err := m.AbortStaleUploads(t.Context(), time.Now().Add(time.Hour), false)
				left := m.ListObjects(t.Context(), objectstore.Scope{TopicID: topic}, func(o objectstore.Object) error { return errors.New(o.Key) })
				if stale > 0 || err != nil || left != nil {
					t.Errorf("%d uploads (%v) and object %v are left, want none", stale, err, left)
				}
			})
		}
	}
}

func TestRedirectsAreExplained(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Amz-Bucket-Region", "eu-west-1")
		http.Redirect(w, r, "/elsewhere", http.StatusMovedPermanently)
	}))
	defer server.Close()
	for _, client := range []string{"s3", "minio"} {
		s, d, _ := storetest.Segment(uuid.Random(), 0, 100)
		_, err := open(t, client, bucketAt(server.URL)).CopyLogSegmentData(t.Context(), s, d)
		if !errors.Is(err, objectstore.ErrRejected) || !strings.Contains(err.Error(), "eu-west-1") || !strings.Contains(err.Error(), "rsm.config.region") {
			t.Errorf("%s: got %v, want a rejection that names the region and the setting", client, err)
		}
	}
}

func TestVersionedBucket(t *testing.T) {
	t.Parallel()
	for _, client := range []string{"s3", "minio"} {
		for setting, want := range map[string]struct{ left, warnings int }{"false": {2, 1}, "true": {0, 0}} {
			var versions atomic.Int64
			versions.Store(2)
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				newest := fmt.Sprint(versions.Load())
				w.Header().Set("X-Amz-Version-Id", newest)
				w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
				switch {
				case newest == "0":
					http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
				case r.Method == http.MethodDelete && r.URL.Query().Get("versionId") == newest:
					versions.Add(-1)
					w.WriteHeader(http.StatusNoContent)
				default:
					fmt.Fprint(w, "<DeleteResult><Deleted><Key>key</Key></Deleted></DeleteResult>")
				}
			}))
			defer server.Close()
			var log bytes.Buffer
			settings := bucketAt(server.URL)
			settings["delete.versions"] = setting
			m := openLogging(t, client, settings, &log)
			if err := m.Objects(objectstore.ForPoints).Put(t.Context(), "key", nil); err != nil || log.Len() > 0 {
				t.Errorf("%s: got %v and the log %q, want no conclusion from the version of an upload", client, err, log.String())
			}
			if _, err := m.Objects(objectstore.ForPoints).Head(t.Context(), "key"); err != nil {
				t.Error(err)
			}
			errs := m.DeleteObjects(t.Context(), []string{"key"})
			if errs != nil || int(versions.Load()) != want.left || strings.Count(log.String(), "is versioned") != want.warnings {
				t.Errorf("%s, delete.versions=%s: errors %v, %d versions left, log %q; want %+v", client, setting, errs, versions.Load(), log.String(), want)
			}
		}
	}
}

func TestArchiveClassIsRefused(t *testing.T) {
	got := stores.Problems(map[string]string{"bucket": "b", "storage.class": "DEEP_ARCHIVE"}, "s3", "")
	if len(got) != 1 || !strings.Contains(got[0].Err.Error(), "GLACIER_IR") {
		t.Errorf("got %v, want one problem that names a readable class", got)
	}
}
