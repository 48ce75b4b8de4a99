package s3wire

import (
	"errors"
	"fmt"
	"net/http"
)

// transport looks at the responses that both S3 clients get.
type transport struct {
	*http.Transport
	onVersioned func()
}

// RoundTrip turns a redirect into an error. Following it would break the signature, and could turn a PUT into a GET.
func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.Transport.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode/100 == 3 {
		resp.Body.Close()
		target := ""
		if u, err := resp.Location(); err == nil {
			target = " to " + u.Scheme + "://" + u.Host
		}
		if region := resp.Header.Get("X-Amz-Bucket-Region"); region != "" {
			target += fmt.Sprintf(" to region %q", region)
		}
		return nil, fmt.Errorf("%w%s with status %d", errRedirect, target, resp.StatusCode)
	}
	if id := resp.Header.Get("X-Amz-Version-Id"); id != "" && id != "null" && t.onVersioned != nil {
		t.onVersioned()
	}
	return resp, nil
}

var errRedirect = errors.New("the store redirects")
