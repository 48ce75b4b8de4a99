package s3store

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"chancery.example/chancery.git/tiering/internal/objectstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/s3wire"
)

// openWithWebIdentity opens a store that refuses all requests, and counts the calls to its token service.
func openWithWebIdentity(t *testing.T, tokenLife time.Duration, status int, code string) (*Store, *atomic.Int32) {
	tokens := new(atomic.Int32)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost {
			w.WriteHeader(status)
			fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
			return
		}
		tokens.Add(1)
		fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>a</AccessKeyId>
<SecretAccessKey>b</SecretAccessKey><SessionToken>c</SessionToken><Expiration>%s</Expiration>
</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`, time.Now().Add(tokenLife).UTC().Format(time.RFC3339))
	}))
	t.Cleanup(server.Close)
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("identity"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_PROFILE", "")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", file)
	t.Setenv("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/tiering")
	t.Setenv("AWS_ENDPOINT_URL_STS", server.URL)
	s, err := Open(t.Context(), s3wire.Settings{Bucket: "bucket", Region: "us-east-1", Endpoint: server.URL, PathStyle: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s, tokens
}

func TestWhatRenewsAWebIdentity(t *testing.T) {
	const requests = 5
	for _, c := range []struct {
		name       string
		tokenLife  time.Duration
		status     int
		code       string
		want       error
		wantTokens int32
	}{
		{"only the first denial", time.Hour, 403, "AccessDenied", objectstore.ErrCredentials, 2},
		{"each expired token", time.Hour, 400, "ExpiredToken", objectstore.ErrCredentials, requests},
		{"a token that is about to expire", time.Minute, 404, "NoSuchKey", objectstore.ErrNotFound, requests},
		{"not Ceph's quota", time.Hour, 403, "QuotaExceeded", objectstore.ErrFull, 1},
		{"not MinIO's quota", time.Hour, 400, "XMinioAdminBucketQuotaExceeded", objectstore.ErrFull, 1},
		{"not a bare 503", time.Hour, 503, "", blob.ErrUnavailable, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, tokens := openWithWebIdentity(t, c.tokenLife, c.status, c.code)
			for range requests {
				if _, _, err := s.Get(t.Context(), "key", 0, 1); !errors.Is(err, c.want) {
					t.Fatalf("got %v, want %v", err, c.want)
				}
			}
			if got := tokens.Load(); got != c.wantTokens {
				t.Errorf("got %d calls to the token service, want %d", got, c.wantTokens)
			}
		})
	}
}

func TestAHeadWithAnExpiredTokenLeavesTheReasonToAGet(t *testing.T) {
	s, _ := openWithWebIdentity(t, time.Hour, 400, "ExpiredToken")
	if _, err := s.Head(t.Context(), "key"); !errors.Is(err, blob.ErrNoReason) || errors.Is(err, blob.ErrUnsupported) {
		t.Errorf("got %v, want %v", err, blob.ErrNoReason)
	}
}
