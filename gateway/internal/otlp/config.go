package otlp

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/lib/tlsconfig"
)

// Signal is a kind of telemetry, as otlp.signals and the collector's paths name it.
type Signal string

// The signals.
const (
	Metrics Signal = "metrics"
	Traces  Signal = "traces"
)

// New returns the exporter of a signal, or nil if the settings do not ask for it.
func New(node *configdef.Node, signal Signal, logger *slog.Logger) (*Exporter, error) {
	endpoint := node.String("otlp.endpoint")
	if endpoint == "" || !slices.Contains(node.List("otlp.signals"), string(signal)) {
		return nil, nil
	}
	base, err := url.Parse(endpoint)
	if err != nil || base.Host == "" || base.User != nil || base.Scheme != "http" && base.Scheme != "https" {
		return nil, errors.New("otlp.endpoint: want an http or https URL such as http://collector:4318; credentials go into otlp.headers")
	}
	headers, err := parseHeaders(node.String("otlp.headers"))
	if err != nil {
		return nil, fmt.Errorf("otlp.headers: %w", err)
	}
	store, err := tlsconfig.Open(tlsconfig.Settings{
		KeystoreLocation: node.String("otlp.ssl.keystore.location"), TruststoreLocation: node.String("otlp.ssl.truststore.location"),
	})
	if err != nil {
		return nil, fmt.Errorf("TLS for otlp.endpoint: %w", err)
	}
	return &Exporter{
		signal: signal, url: base.JoinPath("v1", string(signal)).String(), headers: headers, client: newClient(store, logger), logger: logger,
		wake: make(chan struct{}, 1), stopping: make(chan struct{}), stop: func() {},
	}, nil
}

// parseHeaders reads the format of OTEL_EXPORTER_OTLP_HEADERS. Errors do not quote the text, which holds secrets.
func parseHeaders(text string) (http.Header, error) {
	headers := http.Header{"Content-Type": {"application/x-protobuf"}}
	for i, entry := range configdef.SplitList(text) {
		name, encoded, ok := strings.Cut(entry, "=")
		value, err := url.PathUnescape(encoded)
		if !ok || err != nil || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return nil, fmt.Errorf("entry %d is invalid; want name=value, with commas and percent signs in the value URL-encoded", i+1)
		}
		headers.Add(name, value)
	}
	return headers, nil
}

func newClient(store *tlsconfig.Store, logger *slog.Logger) *http.Client {
	dialTLS := func(ctx context.Context, network, address string) (net.Conn, error) {
		store.Reload(logger)
		config := &tls.Config{RootCAs: store.Roots()}
		if c := store.Certificate(); c != nil {
			config.Certificates = []tls.Certificate{*c}
		}
		return (&tls.Dialer{NetDialer: &net.Dialer{Timeout: postTimeout}, Config: config}).DialContext(ctx, network, address)
	}
	return &http.Client{
		Timeout: postTimeout, Transport: &http.Transport{DialTLSContext: dialTLS},
		// A redirect would turn the POST into a GET, or take the headers to another host.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}
