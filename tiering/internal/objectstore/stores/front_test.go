package stores_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"chancery.example/chancery.git/services/kafka/uuid"
	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/storetest"
)

// expectOutage fails unless every operation on an intact segment reports an outage.
func expectOutage(t *testing.T, m objectstore.Manager, s *objectstore.SegmentMetadata) {
	t.Helper()
	_, read := m.FetchLogSegment(t.Context(), s, 0, 1)
	_, indexes := m.FetchIndexes(t.Context(), s)
	_, uploads := m.AbortStaleUploads(t.Context(), time.Now(), true)
	for op, err := range map[string]error{
		"read": read, "read indexes": indexes, "list uploads": uploads,
		"list":   m.ListObjects(t.Context(), objectstore.Scope{}, func(objectstore.Object) error { return nil }),
		"delete": errors.Join(m.DeleteLogSegmentData(t.Context(), []*objectstore.SegmentMetadata{s})...),
	} {
		if !objectstore.MayRetry(err) || errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, objectstore.ErrCorrupt) {
			t.Errorf("%s: got %v, want an error that says nothing about the object and may be retried", op, err)
		}
	}
}

func TestAnswersOfAProxyCountAsAnOutage(t *testing.T) {
	t.Parallel()
	store := s3.NewSimulated(t, s3.Latency{})
	for name, fault := range map[string]s3.Fault{
		"plain 404":  {Status: 404, Page: "404 page not found"},
		"HTML 404":   {Status: 404, Page: "<html><body>Not Found</body></html>"},
		"XML 404":    {Status: 404, Code: "NotFound"},
		"plain 416":  {Status: 416, Page: "bad range"},
		"login page": {Status: 200, Page: "<html><body>Sign in</body></html>"},
		"blank page": {Status: 200, Page: " "},
	} {
		for _, client := range []string{"s3", "minio"} {
			for _, versions := range []string{"false", "true"} {
				t.Run(name+" "+client+" delete.versions="+versions, func(t *testing.T) {
					proxy := s3.NewProxy(t, store.Endpoint)
					settings := bucketAt(proxy.Endpoint)
					settings["request.attempts"] = "1"
					settings["delete.versions"] = versions
					m := open(t, client, settings)
					s, d, _ := storetest.Segment(uuid.Random(), 0, 100)
					storetest.Copy(t, m, s, d)
					proxy.Script(func(string, *http.Request) s3.Fault { return fault })
					expectOutage(t, m, s)
				})
			}
		}
	}
}

func TestAnswersOfACredentialProviderCountAsAnOutage(t *testing.T) {
	store := s3.NewSimulated(t, s3.Latency{})
	s, d, _ := storetest.Segment(uuid.Random(), 0, 100)
	storetest.Copy(t, open(t, "s3", bucketAt(store.Endpoint)), s, d)
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("token"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, status := range []int{400, 404, 416} {
		provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			io.WriteString(w, "<ErrorResponse><Error><Code>NoSuchKey</Code></Error></ErrorResponse>")
		}))
		defer provider.Close()
		for name, value := range map[string]string{
			"AWS_ACCESS_KEY_ID": "", "AWS_PROFILE": "", "AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull,
			"AWS_EC2_METADATA_DISABLED": "true", "AWS_ENDPOINT_URL_STS": provider.URL,
			"AWS_WEB_IDENTITY_TOKEN_FILE": token, "AWS_ROLE_ARN": "arn:aws:iam::123456789012:role/tiering",
		} {
			t.Setenv(name, value)
		}
		settings := map[string]string{"bucket": "segments", "endpoint": store.Endpoint, "region": s3.Region, "request.attempts": "1"}
		expectOutage(t, open(t, "s3", settings), s)
	}
}

func TestPassingRefusalsTurnNoFeatureOff(t *testing.T) {
	t.Parallel()
	store := s3.NewSimulated(t, s3.Latency{})
	for name, refuses := range map[string]func(request int64) bool{
		"two in a row":    func(n int64) bool { return n <= 2 },
		"six in a row":    func(n int64) bool { return n <= 6 },
		"every other one": func(n int64) bool { return n%2 == 0 || n == 1 },
		"two of three":    func(n int64) bool { return n%3 != 0 },
	} {
		for _, client := range []string{"s3", "minio"} {
			proxy := s3.NewProxy(t, store.Endpoint)
			m := open(t, client, bucketAt(proxy.Endpoint))
			var requests atomic.Int64
			proxy.Script(func(op string, _ *http.Request) s3.Fault {
				if op == "put" && refuses(requests.Add(1)) {
					return s3.Fault{Status: 400, Code: "InvalidRequest"}
				}
				return s3.Fault{}
			})
			s, d, _ := storetest.Segment(uuid.Random(), 0, 100)
			m.CopyLogSegmentData(t.Context(), s, d)

			proxy.Script(func(op string, r *http.Request) s3.Fault {
				if op == "put" && (r.Header.Get("If-None-Match") == "" || r.Header.Get("X-Amz-Checksum-Crc32c") == "") {
					t.Errorf("%s, %s: got an upload with headers %v, want a checksum and If-None-Match", name, client, r.Header)
				}
				return s3.Fault{}
			})
			s, d, _ = storetest.Segment(uuid.Random(), 0, 100)
			storetest.Copy(t, m, s, d)
		}
	}
}

func TestPassingRefusalKeepsBatchDeletion(t *testing.T) {
	t.Parallel()
	proxy := s3.NewProxy(t, s3.NewSimulated(t, s3.Latency{}).Endpoint)
	var log strings.Builder
	m := openLogging(t, "s3", bucketAt(proxy.Endpoint), &log)
	var batches atomic.Int64
	proxy.Script(func(op string, _ *http.Request) s3.Fault {
		if op == "delete" && batches.Add(1) == 1 {
			return s3.Fault{Status: 400, Code: "InvalidRequest"}
		}
		return s3.Fault{}
	})
	if errs := m.DeleteObjects(t.Context(), []string{"a", "b"}); errs != nil || log.Len() > 0 {
		t.Errorf("got errors %v and log %q, want neither", errs, log.String())
	}
}

func TestUnmountedDirectoryCountsAsAnOutage(t *testing.T) {
	root := filepath.Join(t.TempDir(), "store")
	m := open(t, "dir", map[string]string{"dir.path": root, "request.attempts": "1"})
	s, d, _ := storetest.Segment(uuid.Random(), 0, 100)
	storetest.Copy(t, m, s, d)
	if err := errors.Join(os.Rename(root, root+".away"), os.Mkdir(root, 0o700)); err != nil {
		t.Fatal(err)
	}
	expectOutage(t, m, s)
}
