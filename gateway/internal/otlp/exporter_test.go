package otlp

import (
	"crypto/tls"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/lib/tlsconfig"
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
			<-time.After(time.Minute)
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
	if e.Stop(); e.sent.Load() != 1 {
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
