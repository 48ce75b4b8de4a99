package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"
)

// Fault is what happens to a request in transit. The zero Fault is none.
type Fault struct {
	// Name is for messages of tests.
	Name string
	// Status and Code answer the request with an error of S3 without asking the store. With status 200 the body has the
	// error.
	Status int
	Code   string
	// Page replaces S3's error document: the answer comes from something in front of the store.
	Page string
	// ResetBefore ends the connection before the store has seen the request, ResetAfter when it has done it: the answer is
	// lost.
	ResetBefore, ResetAfter bool
	// Hang answers nothing until the client gives up.
	Hang bool
	// FirstByteDelay delays the answer.
	FirstByteDelay time.Duration
	// BytesPerSecond is how fast the body of the answer comes.
	BytesPerSecond int
	// CutAfter ends the connection after so many bytes of the answer's body; 0 means never.
	CutAfter int64
	// ShortBy leaves so many bytes out at the end of the answer, as if the object were shorter.
	ShortBy int64
	// FlipAt flips a bit of that byte of the answer's body, counted from 1; FlipRequestAt one of the request's.
	FlipAt, FlipRequestAt int64
}

// Operation is the S3 operation of a request: put, get, head, delete, list, list_uploads, create_upload, upload_part,
// complete_upload, abort_upload.
func Operation(r *http.Request) string {
	q := r.URL.Query()
	switch {
	case q.Has("uploads") && r.Method == http.MethodPost:
		return "create_upload"
	case q.Has("uploads"):
		return "list_uploads"
	case q.Has("partNumber"):
		return "upload_part"
	case q.Has("uploadId") && r.Method == http.MethodPost:
		return "complete_upload"
	case q.Has("uploadId"):
		return "abort_upload"
	case q.Has("delete"), r.Method == http.MethodDelete:
		return "delete"
	case q.Has("list-type"):
		return "list"
	}
	return strings.ToLower(r.Method)
}

// Proxy sits in front of a store and injects faults.
type Proxy struct {
	// Endpoint is the proxy's URL.
	Endpoint string

	target    *url.URL
	transport *http.Transport

	mu     sync.Mutex
	script func(op string, r *http.Request) Fault
	counts map[string]int
	down   bool
}

// NewProxy starts a proxy before an endpoint, without faults at first.
func NewProxy(t testing.TB, endpoint string) *Proxy {
	t.Helper()
	target, err := url.Parse(endpoint)
	if err != nil {
		t.Fatal(err)
	}
	p := &Proxy{target: target, transport: &http.Transport{MaxIdleConnsPerHost: 64, DisableCompression: true}, counts: make(map[string]int)}
	var stop func()
	p.Endpoint, stop = serve(p)
	t.Cleanup(p.transport.CloseIdleConnections)
	t.Cleanup(stop)
	return p
}

// serve starts a server. stop also ends the requests in progress.
func serve(h http.Handler) (endpoint string, stop func()) {
	server := httptest.NewServer(h)
	return server.URL, func() {
		server.Config.Close()
		server.Close()
	}
}

// Script sets who decides what happens to each request; nil means no faults.
func (p *Proxy) Script(script func(op string, r *http.Request) Fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.script = script
}

// Down makes the store unreachable, or reachable again.
func (p *Proxy) Down(down bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = down
}

// Requests is how many requests of an operation have come; of all operations for "".
func (p *Proxy) Requests(op string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.counts[op]
}

// ServeHTTP implements http.Handler.
func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	op := Operation(r)
	p.mu.Lock()
	p.counts[op]++
	p.counts[""]++
	var f Fault
	if p.script != nil {
		f = p.script(op, r)
	}
	if p.down {
		f = Fault{ResetBefore: true}
	}
	p.mu.Unlock()
	switch {
	case f.ResetBefore:
		reset()
	case f.Hang:
		// Only behind the body does the server notice that the client has given up.
		drain(r.Body)
		<-r.Context().Done()
		reset()
	case f.Page != "":
		drain(r.Body)
		http.Error(w, f.Page, f.Status)
	case f.Status != 0:
		drain(r.Body)
		refuse(w, f.Status, f.Code)
	default:
		p.forward(w, r, f)
	}
}

// drain reads what is left. After an error, whoever sent it is gone, which ends the request as well.
func drain(r io.Reader) { _, _ = io.Copy(io.Discard, r) }

// reset ends the connection without an answer.
func reset() {
	panic(http.ErrAbortHandler) //nolint:forbidigo // it is how a handler of net/http ends a connection
}

func (p *Proxy) forward(w http.ResponseWriter, r *http.Request, f Fault) {
	// A store finishes what it has begun, so the request outlives the client.
	out := r.Clone(context.WithoutCancel(r.Context()))
	out.URL.Scheme = p.target.Scheme
	out.URL.Host = p.target.Host
	out.RequestURI = ""
	if r.ContentLength != 0 {
		out.Body = io.NopCloser(&flipper{r: r.Body, at: f.FlipRequestAt})
	}
	response, err := p.transport.RoundTrip(out)
	if err != nil {
		reset()
	}
	defer response.Body.Close()
	if f.ResetAfter {
		drain(response.Body)
		reset()
	}
	pause(r.Context(), f.FirstByteDelay)
	length := response.ContentLength
	maps.Copy(w.Header(), response.Header)
	if f.ShortBy > 0 {
		length = max(0, length-f.ShortBy)
		w.Header().Set("Content-Length", fmt.Sprint(length))
	}
	w.WriteHeader(response.StatusCode)
	from := io.Reader(&flipper{r: response.Body, at: f.FlipAt})
	if length >= 0 {
		from = io.LimitReader(from, length)
	}
	if f.CutAfter > 0 {
		if _, err := io.CopyN(w, from, f.CutAfter); err == nil && http.NewResponseController(w).Flush() == nil {
			reset()
		}
		return
	}
	paced(r.Context(), w, from, f.BytesPerSecond)
}

// pause waits, and ends the connection if the client gives up.
func pause(ctx context.Context, d time.Duration) {
	if d <= 0 {
		return
	}
	select {
	case <-time.After(d):
	case <-ctx.Done():
		reset()
	}
}

// paced copies at a rate, or for 0 at once. A failure ends the connection.
func paced(ctx context.Context, w io.Writer, r io.Reader, bytesPerSecond int) {
	const maxPiece = 128 << 10
	bytesPerSecond = cmp.Or(bytesPerSecond, math.MaxInt)
	for due := time.Now(); ; {
		n, err := io.CopyN(w, r, int64(min(maxPiece, bytesPerSecond)))
		if f, ok := w.(http.Flusher); ok && bytesPerSecond < maxPiece {
			f.Flush()
		}
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			reset()
		}
		due = due.Add(time.Duration(n) * time.Second / time.Duration(bytesPerSecond))
		if time.Until(due) > time.Millisecond {
			pause(ctx, time.Until(due))
		}
	}
}

// flipper flips a bit of one byte, counted from 1; 0 for none.
type flipper struct {
	r  io.Reader
	at int64
}

func (f *flipper) Read(p []byte) (int, error) {
	n, err := f.r.Read(p)
	if f.at > 0 && f.at <= int64(n) {
		p[f.at-1] ^= 1
		f.at = 0
	}
	f.at = max(0, f.at-int64(n))
	return n, err
}
