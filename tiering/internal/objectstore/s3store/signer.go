package s3store

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
)

// signer wraps Amazon's signer, which caches the key derived from a secret by access key id alone, so a corrected secret would not
// take effect until the next day. It is therefore reset when credentials are rejected.
type signer struct {
	current atomic.Pointer[v4.Signer]
}

func newSigner() *signer {
	s := &signer{}
	s.renew()
	return s
}

// renew forgets all derived keys.
func (s *signer) renew() {
	// S3 does not want paths to be escaped twice.
	s.current.Store(v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true }))
}

// SignHTTP implements s3.HTTPSignerV4.
func (s *signer) SignHTTP(ctx context.Context, c aws.Credentials, r *http.Request, payloadHash, service, region string, at time.Time, options ...func(*v4.SignerOptions)) error {
	// Google's endpoint and some proxies rewrite Accept-Encoding, so it stays out of the signature.
	if encoding := r.Header.Get("Accept-Encoding"); encoding != "" {
		r.Header.Del("Accept-Encoding")
		defer r.Header.Set("Accept-Encoding", encoding)
	}
	// The SDK's x-id parameter is no part of the S3 API, and strict stores refuse it. Signing encodes the query again.
	query := r.URL.Query()
	query.Del("x-id")
	r.URL.RawQuery = query.Encode()
	return s.current.Load().SignHTTP(ctx, c, r, payloadHash, service, region, at, options...)
}
