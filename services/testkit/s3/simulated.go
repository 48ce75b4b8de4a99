package s3

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Latency is how slow a store is.
type Latency struct {
	// FirstByte is the least time until an answer begins, Spread the mean of what comes to it.
	FirstByte, Spread time.Duration
	// Write is what is added to a request that stores bytes.
	Write time.Duration
	// Slow is what is added to a share of SlowShare of the requests.
	Slow      time.Duration
	SlowShare float64
	// BytesPerSecond is the speed of a connection, in both directions.
	BytesPerSecond int
}

// FarStore is the latency of S3 within a region.
var FarStore = Latency{
	FirstByte: 20 * time.Millisecond, Spread: 10 * time.Millisecond, Slow: 200 * time.Millisecond, SlowShare: 0.01, BytesPerSecond: 90 << 20,
}

// Simulated is a store in memory, with one bucket and what Chancery asks of S3. It checks no signatures.
type Simulated struct {
	Endpoint string
	latency  Latency

	mu      sync.Mutex
	objects map[string]*simulatedObject
	uploads map[string]*simulatedObject
	counts  map[string]int64

	// BytesIn and BytesOut count the bodies.
	BytesIn, BytesOut atomic.Int64
}

type simulatedObject struct {
	data     []byte
	metadata http.Header
	modified time.Time
	// parts are what an upload has got, by number.
	parts map[string][]byte
}

// NewSimulated starts such a store.
func NewSimulated(t testing.TB, latency Latency) *Simulated {
	s, stop := OpenSimulated(latency)
	t.Cleanup(stop)
	return s
}

// OpenSimulated starts such a store outside a test; stop ends it.
func OpenSimulated(latency Latency) (s *Simulated, stop func()) {
	s = &Simulated{latency: latency, counts: map[string]int64{}}
	s.objects = map[string]*simulatedObject{}
	s.uploads = map[string]*simulatedObject{}
	s.Endpoint, stop = serve(s)
	return s, stop
}

// wait is the time until the first byte.
func (s *Simulated) wait(r *http.Request) {
	d := s.latency.FirstByte + time.Duration(rand.ExpFloat64()*float64(s.latency.Spread))
	if r.Method == http.MethodPut {
		d += s.latency.Write
	}
	if rand.Float64() < s.latency.SlowShare {
		d += s.latency.Slow
	}
	pause(r.Context(), d)
}

// Stats are the requests of a simulated store by operation, and the bytes of bodies.
type Stats struct {
	Requests          map[string]int64
	BytesIn, BytesOut int64
}

// Stats is what the store has done.
func (s *Simulated) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Stats{maps.Clone(s.counts), s.BytesIn.Load(), s.BytesOut.Load()}
}

// ServeHTTP implements http.Handler.
func (s *Simulated) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == statsPath {
		if json.NewEncoder(w).Encode(s.Stats()) != nil {
			reset()
		}
		return
	}
	op := Operation(r)
	s.mu.Lock()
	s.counts[op]++
	s.mu.Unlock()
	_, key, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	s.wait(r)
	if op == "get" || op == "head" {
		s.get(w, r, key)
		return
	}
	body := bytes.NewBuffer(make([]byte, 0, max(0, r.ContentLength)))
	paced(r.Context(), body, r.Body, s.latency.BytesPerSecond)
	if r.Method == http.MethodPut {
		s.BytesIn.Add(int64(body.Len()))
		w.Header().Set("ETag", etag)
	}
	s.apply(w, r, key, body.Bytes())
}

// apply carries out a request whose body has arrived.
func (s *Simulated) apply(w http.ResponseWriter, r *http.Request, key string, body []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := r.URL.Query()
	id := q.Get("uploadId")
	switch op, upload := Operation(r), s.uploads[id]; {
	case op == "put" && key == "": // The bucket.
	case op == "put" && s.objects[key] != nil && r.Header.Get("If-None-Match") == "*":
		refuse(w, http.StatusPreconditionFailed, "PreconditionFailed")
	case op == "put":
		s.objects[key] = &simulatedObject{data: body, metadata: metadataOf(r), modified: time.Now()}
	case op == "delete" && key != "":
		delete(s.objects, key)
		w.WriteHeader(http.StatusNoContent)
	case op == "delete":
		s.deleteMany(w, body)
	case op == "list":
		s.list(w, q.Get("prefix"), q.Get("continuation-token")+q.Get("start-after"))
	case op == "create_upload":
		id = strconv.FormatUint(rand.Uint64(), 16)
		s.uploads[id] = &simulatedObject{metadata: metadataOf(r), parts: map[string][]byte{}}
		answer(w, "InitiateMultipartUploadResult", uploadResult{Bucket: "bucket", Key: key, UploadID: id})
	case op == "abort_upload":
		delete(s.uploads, id)
		w.WriteHeader(http.StatusNoContent)
	case id != "" && upload == nil:
		refuse(w, http.StatusNotFound, "NoSuchUpload")
	case op == "upload_part":
		upload.parts[q.Get("partNumber")] = body
	case op == "complete_upload":
		for i := range len(upload.parts) {
			upload.data = append(upload.data, upload.parts[strconv.Itoa(i+1)]...)
		}
		delete(s.uploads, id)
		s.objects[key] = upload
		upload.parts = nil
		upload.modified = time.Now()
		answer(w, "CompleteMultipartUploadResult", uploadResult{Bucket: "bucket", Key: key, ETag: etag})
	default:
		refuse(w, http.StatusNotImplemented, "NotImplemented")
	}
}

// etag is that of every object and part: clients only pass it on.
const etag = `"simulated"`

type uploadResult struct {
	Bucket, Key, ETag string
	UploadID          string `xml:"UploadId"`
}

func answer(w http.ResponseWriter, root string, v any) {
	w.Header().Set("Content-Type", "application/xml")
	if xml.NewEncoder(w).EncodeElement(v, xml.StartElement{Name: xml.Name{Local: root}}) != nil {
		reset()
	}
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.Header().Set("Content-Type", "application/xml")
	w.WriteHeader(status)
	fmt.Fprintf(w, `%s<Error><Code>%s</Code><Message>a fault</Message></Error>`, xml.Header, code)
}

// metadataOf keeps the metadata's headers.
func metadataOf(r *http.Request) http.Header {
	kept := r.Header.Clone()
	maps.DeleteFunc(kept, func(name string, _ []string) bool { return !strings.HasPrefix(name, "X-Amz-Meta-") })
	return kept
}

func (s *Simulated) get(w http.ResponseWriter, r *http.Request, key string) {
	s.mu.Lock()
	o := s.objects[key]
	s.mu.Unlock()
	if o == nil {
		refuse(w, http.StatusNotFound, "NoSuchKey")
		return
	}
	maps.Copy(w.Header(), o.metadata)
	w.Header().Set("ETag", etag)
	w.Header().Set("Last-Modified", o.modified.UTC().Format(http.TimeFormat))
	first := int64(0)
	last := int64(len(o.data)) - 1
	status := http.StatusOK
	if n, _ := fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-%d", &first, &last); n > 0 {
		if first >= int64(len(o.data)) {
			refuse(w, http.StatusRequestedRangeNotSatisfiable, "InvalidRange")
			return
		}
		last = min(last, int64(len(o.data))-1)
		status = http.StatusPartialContent
		w.Header().Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", first, last, len(o.data)))
	}
	w.Header().Set("Content-Length", strconv.FormatInt(last-first+1, 10))
	w.WriteHeader(status)
	if r.Method == http.MethodHead {
		return
	}
	s.BytesOut.Add(last - first + 1)
	paced(r.Context(), w, bytes.NewReader(o.data[first:last+1]), s.latency.BytesPerSecond)
}

func (s *Simulated) deleteMany(w http.ResponseWriter, body []byte) {
	var request struct {
		Object []struct{ Key string }
	}
	if err := xml.Unmarshal(body, &request); err != nil {
		refuse(w, http.StatusBadRequest, "MalformedXML")
		return
	}
	for _, o := range request.Object {
		delete(s.objects, o.Key)
	}
	answer(w, "DeleteResult", struct{}{})
}

func (s *Simulated) list(w http.ResponseWriter, prefix, after string) {
	type entry struct {
		Key          string
		Size         int
		LastModified string
	}
	var result struct {
		IsTruncated           bool
		NextContinuationToken string `xml:",omitempty"`
		Contents              []entry
	}
	for _, key := range slices.Sorted(maps.Keys(s.objects)) {
		if o := s.objects[key]; strings.HasPrefix(key, prefix) && key > after {
			result.Contents = append(result.Contents, entry{key, len(o.data), o.modified.UTC().Format("2006-01-02T15:04:05.000Z")})
		}
	}
	if len(result.Contents) > 1000 {
		result.Contents = result.Contents[:1000]
		result.IsTruncated = true
		result.NextContinuationToken = result.Contents[999].Key
	}
	answer(w, "ListBucketResult", result)
}

// statsPath is where Stats are asked for. No bucket has such a name.
const statsPath = "/-/stats"

// RemoteStats asks a simulated store in another process what it has done.
func RemoteStats(endpoint string) (Stats, error) {
	var out Stats
	response, err := http.Get(endpoint + statsPath)
	if err != nil {
		return out, err
	}
	defer response.Body.Close()
	return out, json.NewDecoder(response.Body).Decode(&out)
}
