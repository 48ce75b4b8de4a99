package stores_test

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime/pprof"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

func TestRenewedKeysAreReadFromEitherFile(t *testing.T) {
	server := s3.Start(t, false)
	server.CreateBucket(t, "segments")
	file := filepath.Join(t.TempDir(), "credentials")
	writeKey := func(secret string) {
		if err := os.WriteFile(file, fmt.Appendf(nil, "[default]\naws_access_key_id=%s\naws_secret_access_key=%s\n", s3.AccessKey, secret), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_PROFILE", "AWS_WEB_IDENTITY_TOKEN_FILE"} {
		t.Setenv(name, "")
	}
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
	for _, client := range []string{"s3", "minio"} {
		for _, named := range []string{file, ""} {
			writeKey("former")
			settings := map[string]string{"bucket": "segments", "endpoint": server.Endpoint, "region": s3.Region, "credentials.file": named}
			objects := open(t, client, settings).Objects(objectstore.ForPoints)
			if objects.Put(t.Context(), "key", []byte("first")) == nil {
				t.Fatal("the store takes the former key")
			}
			writeKey(s3.SecretKey)
			if err := objects.Put(t.Context(), "key", []byte("second")); err != nil {
				t.Errorf("%s with credentials.file=%q: got %v, want the renewed key to be used", client, named, err)
			}
		}
	}
}

func TestShortPagesLeaveNoGoroutine(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, "<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>more</NextContinuationToken>%s</ListBucketResult>",
			strings.Repeat("<Contents><Key>key</Key></Contents>", 700))
	}))
	defer server.Close()
	objects := open(t, "minio", bucketAt(server.URL)).Objects(objectstore.ForPoints)
	if objects.List(t.Context(), "", func([]blob.Info) error { return nil }) == nil {
		t.Error("a listing that repeats its pages has ended well")
	}
	var stacks bytes.Buffer
	if err := pprof.Lookup("goroutine").WriteTo(&stacks, 1); err != nil || strings.Contains(stacks.String(), "(*Client).ListObjects.") {
		t.Errorf("got %v and %s, want no goroutine of the listing", err, &stacks)
	}
}
