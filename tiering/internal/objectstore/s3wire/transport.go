package s3wire

import (
	"bufio"
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"

	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
)

var (
	errRedirect    = errors.New("the store redirects")
	errNoVersions  = errors.New("the store has not answered with a list of versions")
	errNotTheStore = errors.New("the answer is not from an S3 store")
)

// transport checks responses before an S3 client interprets them.
type transport struct {
	*pool
	onVersioned func()
}

// RoundTrip turns responses that the clients would misread into errors.
func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := t.pool.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if err := checkResponse(r, resp); err != nil {
		resp.Body.Close()
		return nil, err
	}
	// Garage and R2 keep no versions, but name one in their answers to writes.
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
	if id := resp.Header.Get("X-Amz-Version-Id"); isRead && id != "" && id != "null" && t.onVersioned != nil {
		t.onVersioned()
	}
	return resp, nil
}

// checkResponse requires S3's own document wherever a conclusion is drawn from the response. The clients report any 404 as a
// missing object and any page with status 200 as an empty listing, even if a proxy wrote it.
func checkResponse(r *http.Request, resp *http.Response) error {
	switch status := resp.StatusCode; {
	case status/100 == 3: // Following it would break the signature, and could turn a PUT into a GET.
		return redirected(resp)
	case r.Method == http.MethodHead && (status == http.StatusNotFound || status == http.StatusBadRequest):
		return blob.ErrNoReason
	case status == http.StatusNotFound, status == http.StatusRequestedRangeNotSatisfiable:
		return expectDocument(resp, "Error")
	case status/100 != 2:
		return nil
	}
	switch query := r.URL.Query(); {
	case query.Has("list-type"):
		return expectDocument(resp, "ListBucketResult")
	case query.Has("lifecycle"):
		return expectDocument(resp, "LifecycleConfiguration")
	case query.Has("object-lock"):
		return expectDocument(resp, "ObjectLockConfiguration")
	case query.Has("versions"):
		err := expectDocument(resp, "ListVersionsResult")
		if errors.Is(err, errNotTheStore) { // A store that does not know the parameter lists its objects.
			return errNoVersions
		}
		return err
	case query.Has("uploads") && r.Method == http.MethodGet:
		return expectDocument(resp, "ListMultipartUploadsResult")
	}
	return nil
}

func redirected(resp *http.Response) error {
	target := ""
	if u, err := resp.Location(); err == nil {
		target = " to " + u.Scheme + "://" + u.Host
	}
	if region := resp.Header.Get("X-Amz-Bucket-Region"); region != "" {
		target += fmt.Sprintf(" to region %q", region)
	}
	return fmt.Errorf("%w%s with status %d", errRedirect, target, resp.StatusCode)
}

const (
	// peekBytes is how far into a body its root element may be.
	peekBytes = 4096
	// quotedBytes is how much of a foreign page an error shows.
	quotedBytes = 80
)

// expectDocument checks that the body is XML with the given root element, and leaves the body unread.
func expectDocument(resp *http.Response, root string) error {
	body := bufio.NewReaderSize(resp.Body, peekBytes)
	head, err := body.Peek(peekBytes)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	resp.Body = struct {
		io.Reader
		io.Closer
	}{body, resp.Body}
	if rootElement(head) != root {
		return fmt.Errorf("%w: %s, %q", errNotTheStore, resp.Status, bytes.TrimSpace(head[:min(len(head), quotedBytes)]))
	}
	return nil
}

// rootElement returns the name of the first XML element; empty if there is none.
func rootElement(document []byte) string {
	for decoder := xml.NewDecoder(bytes.NewReader(document)); ; {
		token, err := decoder.RawToken()
		if err != nil {
			return ""
		}
		if start, ok := token.(xml.StartElement); ok {
			return start.Name.Local
		}
	}
}
