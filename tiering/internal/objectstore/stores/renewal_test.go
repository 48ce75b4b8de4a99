package stores_test

import (
	"bytes"
	"errors"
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

// denyingStore has one empty bucket, and denies all keys but NEW, as Garage does.
func denyingStore(t *testing.T) (endpoint string) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.Contains(r.Header.Get("Authorization"), "Credential=NEW/") {
			http.Error(w, "<Error><Code>AccessDenied</Code><Message>No such key</Message></Error>", http.StatusForbidden)
			return
		}
		fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func listAll(t *testing.T, m objectstore.Manager) error {
	return m.Objects(objectstore.ForPoints).List(t.Context(), "", func([]blob.Info) error { return nil })
}

func TestBothClientsReadTheSameCredentialsFiles(t *testing.T) {
	t.Parallel()
	const good = "[default]\r\naws_access_key_id=NEW\r\naws_secret_access_key=hush\r\n"
	const noKeys = "expected the lines aws_access_key_id=KEY and aws_secret_access_key=SECRET below the line [default]"
	endpoint := denyingStore(t)
	for name, c := range map[string]struct{ text, wantErr string }{
		"byte order mark": {text: "\ufeff" + good},
		"UTF-16":          {text: "\xff\xfe" + strings.Join(strings.Split(good, ""), "\x00") + "\x00"},
		"upper case":      {text: strings.ReplaceAll(good, "aws_access_key_id", "AWS_ACCESS_KEY_ID")},
		"decorated":       {text: "[ default ] # ours\n aws_access_key_id = \"NEW\" # renewed\n#aws_access_key_id=OLD\naws_secret_access_key: hush \n"},
		"other profile":   {text: good + "[other]\naws_access_key_id=OLD\n"},
		"no keys":         {text: "[default]\n", wantErr: noKeys},
		"no profile":      {text: strings.TrimPrefix(good, "[default]"), wantErr: noKeys},
		"no equals sign":  {text: strings.ReplaceAll(good, "=hush", " hush"), wantErr: noKeys},
	} {
		file := filepath.Join(t.TempDir(), "credentials")
		if err := os.WriteFile(file, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, client := range []string{"s3", "minio"} {
			err := listAll(t, open(t, client, map[string]string{
				"bucket": "segments", "endpoint": endpoint, "region": s3.Region, "credentials.file": file, "credentials.profile": "default", "request.attempts": "1",
			}))
			switch {
			case c.wantErr == "" && err == nil:
			case c.wantErr == "", !errors.Is(err, objectstore.ErrCredentials), !strings.Contains(err.Error(), c.wantErr), strings.Contains(err.Error(), "hush"):
				t.Errorf("%s, %s: got %v, want the error %q, and never the secret", name, client, err, c.wantErr)
			}
		}
	}
}

func TestKeysAreReadAgainAfterEachDenial(t *testing.T) {
	t.Parallel()
	endpoint := denyingStore(t)
	for _, client := range []string{"s3", "minio"} {
		file := filepath.Join(t.TempDir(), "credentials")
		m := open(t, client, map[string]string{
			"bucket": "segments", "endpoint": endpoint, "region": s3.Region, "credentials.file": file, "credentials.profile": "default",
		})
		for _, key := range []string{"OLD", "NEW"} {
			if err := os.WriteFile(file, []byte("[default]\naws_secret_access_key=hush\naws_access_key_id="+key), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := listAll(t, m); (err == nil) != (key == "NEW") {
				t.Errorf("%s with the key %s: got %v, want only NEW to work", client, key, err)
			}
		}
	}
}

func TestMinIOsClientFollowsACredentialProcess(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "credentials")
	if err := os.WriteFile(file, []byte("[default]\n"+`credential_process=echo {"AccessKeyId":"NEW","SecretAccessKey":"hush"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	settings := map[string]string{"bucket": "segments", "endpoint": denyingStore(t), "credentials.file": file, "credentials.profile": "default"}
	if err := listAll(t, open(t, "minio", settings)); err != nil {
		t.Errorf("got %v, want the keys that the process prints to be used", err)
	}
}
