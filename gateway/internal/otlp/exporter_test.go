package otlp

import (
	"compress/gzip"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	metricspb "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	"google.golang.org/protobuf/proto"

	"chancery.example/chancery.git/services/access/tlsconfig"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/testkit/pki"
)

func exporterWith(properties map[string]string) (*Exporter, error) {
	return New(configdef.NewNode(properties), Traces, slog.New(slog.DiscardHandler))
}

// scripted is a collector that answers with its statuses in turn, and then keeps to the last.
type scripted struct {
	statuses []int
	bodies   []string
}

func (s *scripted) RoundTrip(r *http.Request) (*http.Response, error) {
	body, _ := io.ReadAll(r.Body)
	status := s.statuses[min(len(s.bodies), len(s.statuses)-1)]
	s.bodies = append(s.bodies, string(body[:min(len(body), 8)]))
	return &http.Response{StatusCode: status, Body: http.NoBody, Header: http.Header{"Retry-After": {"25"}}}, nil
}

func TestDelivery(t *testing.T) {
	large := strings.Repeat("x", maxQueueBytes-1)
	for name, c := range map[string]struct {
		statuses      []int
		items, bodies []string
		// counts are sent, dropped and rejected.
		counts [3]int64
	}{
		"batched":    {[]int{200}, []string{"a", "b"}, []string{"ab"}, [3]int64{2, 0, 0}},
		"retried":    {[]int{503, 429, 200}, []string{"a"}, []string{"a", "a", "a"}, [3]int64{1, 0, 0}},
		"rejected":   {[]int{400}, []string{"a"}, []string{"a"}, [3]int64{0, 0, 1}},
		"never back": {[]int{503}, []string{"a"}, []string{"a", "a", "a"}, [3]int64{0, 1, 0}},
		"queue full": {[]int{200}, []string{large, "a", "b"}, []string{large[:8], "a"}, [3]int64{2, 1, 0}},
	} {
		synctest.Test(t, func(t *testing.T) {
			e, _ := exporterWith(map[string]string{"otlp.endpoint": "http://collector.invalid"})
			collector := &scripted{statuses: c.statuses}
			e.client.Transport = collector
			e.Start()
			for _, item := range c.items {
				e.Export([]byte(item))
			}
			time.Sleep(time.Minute)
			e.Stop()
			if got := [3]int64{e.sent.Load(), e.dropped.Load(), e.rejected.Load()}; got != c.counts || !slices.Equal(collector.bodies, c.bodies) {
				t.Errorf("%s: got %v and %q, want %v and %q", name, got, collector.bodies, c.counts, c.bodies)
			}
		})
	}
}

func TestStopFlushesOverMutualTLS(t *testing.T) {
	ca := pki.New(t)
	store, err := tlsconfig.Open(tlsconfig.Settings{KeystoreLocation: ca.Issue("collector").File, TruststoreLocation: ca.File})
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if got, want := r.URL.Path+" "+r.Header.Get("Authorization"), "/otlp/v1/traces Basic YQ=="; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{*store.Certificate()}, ClientCAs: store.Roots(), ClientAuth: tls.RequireAndVerifyClientCert}
	server.StartTLS()
	defer server.Close()
	e, err := exporterWith(map[string]string{
		"otlp.endpoint": server.URL + "/otlp/", "otlp.headers": "Authorization=Basic%20YQ==",
		"otlp.ssl.keystore.location": ca.Issue("gateway").File, "otlp.ssl.truststore.location": ca.File,
	})
	if err != nil {
		t.Fatal(err)
	}
	e.Start()
	e.Export([]byte("a"))
	e.Stop()
	if e.sent.Load() != 1 {
		t.Errorf("sent %d items, want 1", e.sent.Load())
	}
}

func TestBadSettingsAreNamedWithoutSecrets(t *testing.T) {
	for _, set := range []string{
		"otlp.endpoint=collector.invalid:4318", "otlp.endpoint=http://user:secret@collector.invalid", "otlp.headers=secret", "otlp.headers=a=secret%0a",
	} {
		key, value, _ := strings.Cut(set, "=")
		properties := map[string]string{"otlp.endpoint": "http://collector.invalid"}
		properties[key] = value
		if _, err := exporterWith(properties); err == nil || !strings.HasPrefix(err.Error(), key) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want an error that names the key and not the value", set, err)
		}
	}
}

// sendOne exports one item.
func sendOne(t *testing.T, properties map[string]string) (e *Exporter, log string) {
	t.Helper()
	var out strings.Builder
	e, err := New(configdef.NewNode(properties), Traces, slog.New(slog.NewTextHandler(&out, nil)))
	if e == nil {
		t.Fatalf("got no exporter, error %v and log %q", err, out.String())
	}
	e.Start()
	e.Export([]byte("a"))
	e.Stop()
	return e, out.String()
}

func TestPartialRejections(t *testing.T) {
	response := func(points int64, message string) []byte {
		b, _ := proto.Marshal(&metricspb.ExportMetricsServiceResponse{
			PartialSuccess: &metricspb.ExportMetricsPartialSuccess{RejectedDataPoints: points, ErrorMessage: message},
		})
		return b
	}
	for name, c := range map[string]struct {
		response []byte
		// counts are items sent, items rejected and points rejected.
		counts [3]int64
		logged string
	}{
		"rejected":     {response(7, "too many series"), [3]int64{0, 1, 7}, "too many series"},
		"warning":      {response(0, "deprecated unit"), [3]int64{1, 0, 0}, "deprecated unit"},
		"empty":        {response(0, ""), [3]int64{1, 0, 0}, ""},
		"negative":     {response(-3, ""), [3]int64{1, 0, 0}, ""},
		"not protobuf": {[]byte("OK"), [3]int64{1, 0, 0}, ""},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write(c.response) }))
		e, log := sendOne(t, map[string]string{"otlp.endpoint": server.URL})
		server.Close()
		got := [3]int64{e.sent.Load(), e.rejected.Load(), e.rejectedPoints.Load()}
		if got != c.counts || !strings.Contains(log, c.logged) || c.logged == "" && log != "" {
			t.Errorf("%s: got %v and log %q, want %v and %q", name, got, log, c.counts, c.logged)
		}
	}
}

func TestEnvironment(t *testing.T) {
	const general = "ENDPOINT=http://a.invalid/base "
	for _, c := range []struct{ variables, endpoint, want string }{
		{"", "", "off"},
		{general, "", "http://a.invalid/base/v1/traces  10s"},
		{general + "TRACES_ENDPOINT=http://b.invalid/in", "", "http://b.invalid/in  10s"},
		{"METRICS_ENDPOINT=http://b.invalid", "", "off"},
		{general + "PROTOCOL=grpc", "", "off"},
		{general + "PROTOCOL=grpc TRACES_PROTOCOL=http/protobuf", "", "http://a.invalid/base/v1/traces  10s"},
		{"ENDPOINT=a.invalid:4317", "", "off"},
		{general + "PROTOCOL=grpc HEADERS=key=a%2Cb TIMEOUT=1500", "http://c.invalid", "http://c.invalid/v1/traces a,b 1.5s"},
		{"HEADERS=key=a TRACES_HEADERS=key=b", "http://c.invalid", "http://c.invalid/v1/traces b 10s"},
		{"HEADERS=bad TIMEOUT=soon COMPRESSION=zip CERTIFICATE=/nowhere", "http://c.invalid", "http://c.invalid/v1/traces  10s"},
	} {
		t.Run(c.variables, func(t *testing.T) {
			for pair := range strings.FieldsSeq(c.variables) {
				name, value, _ := strings.Cut(pair, "=")
				t.Setenv(variablePrefix+name, value)
			}
			e, err := exporterWith(map[string]string{"otlp.endpoint": c.endpoint})
			got := "off"
			if e != nil {
				got = fmt.Sprint(e.url, " ", e.headers.Get("key"), " ", e.client.Timeout)
			}
			if got != c.want || err != nil {
				t.Errorf("got %q, %v; want %q", got, err, c.want)
			}
		})
	}
}

func TestMutualTLSAndGzipFromTheEnvironment(t *testing.T) {
	ca := pki.New(t)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var body []byte
		unzipped, err := gzip.NewReader(r.Body)
		if err == nil {
			body, err = io.ReadAll(unzipped)
		}
		if encoding := r.Header.Get("Content-Encoding"); string(body) != "a" || encoding != "gzip" {
			t.Errorf("got %q in encoding %q, %v; want a in gzip", body, encoding, err)
		}
	}))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{ca.Issue("collector").TLS}, ClientAuth: tls.RequireAnyClientCert}
	server.StartTLS()
	defer server.Close()
	own := ca.Issue("gateway").File
	for name, value := range map[string]string{
		"ENDPOINT": server.URL, "CERTIFICATE": ca.File, "CLIENT_CERTIFICATE": own, "CLIENT_KEY": own, "COMPRESSION": "gzip",
	} {
		t.Setenv(variablePrefix+name, value)
	}
	if e, log := sendOne(t, nil); e.sent.Load() != 1 {
		t.Errorf("sent %d items with log %q, want 1", e.sent.Load(), log)
	}
}

func TestProxyFromTheEnvironment(t *testing.T) {
	for variable, c := range map[string]struct{ endpoint, want string }{
		"HTTPS_PROXY": {"https://collector.invalid", "CONNECT collector.invalid:443"},
		"HTTP_PROXY":  {"http://collector.invalid", "POST http://collector.invalid/v1/traces"},
	} {
		t.Run(variable, func(t *testing.T) {
			var got atomic.Value
			proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				got.Store(r.Method + " " + r.RequestURI)
				w.WriteHeader(http.StatusForbidden)
			}))
			defer proxy.Close()
			t.Setenv(variable, proxy.URL)
			t.Setenv("NO_PROXY", "elsewhere.invalid")
			e, _ := exporterWith(map[string]string{"otlp.endpoint": c.endpoint})
			e.post(t.Context(), nil)
			if got.Load() != c.want {
				t.Errorf("the proxy got %v, want %s", got.Load(), c.want)
			}
		})
	}
}
