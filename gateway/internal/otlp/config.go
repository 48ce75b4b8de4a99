package otlp

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"chancery.example/chancery.git/services/kafka/configdef"
)

// Signal is a kind of telemetry, as otlp.signals and the collector's paths name it.
type Signal string

// The signals.
const (
	Metrics Signal = "metrics"
	Traces  Signal = "traces"
)

const defaultTimeout = 10 * time.Second

// New returns the exporter of a signal, or nil if the settings do not ask for it. Each otlp.* setting that is empty falls back to
// OpenTelemetry's environment variables. A bad setting is an error, but a bad variable only a warning: the specification asks for
// that, and platforms set these variables for every process.
func New(node *configdef.Node, signal Signal, logger *slog.Logger) (*Exporter, error) {
	if !slices.Contains(configdef.OTLPSignals.Of(node), string(signal)) {
		return nil, nil
	}
	env := environment{signal, logger}
	var target string
	if endpoint := configdef.OTLPEndpoint.Of(node); endpoint != "" {
		base, err := parseEndpoint(endpoint)
		if err != nil {
			return nil, fmt.Errorf("otlp.endpoint: %w; credentials go into otlp.headers", err)
		}
		target = base.JoinPath("v1", string(signal)).String()
	} else {
		target = env.endpoint()
		if target == "" {
			return nil, nil
		}
	}
	headers, err := parseHeaders(configdef.OTLPHeaders.Of(node))
	if err != nil {
		return nil, fmt.Errorf("otlp.headers: %w", err)
	}
	if len(headers) == 0 {
		headers = env.headers()
	}
	transport, err := newTransport(node, env)
	if err != nil {
		return nil, fmt.Errorf("TLS for otlp.endpoint: %w", err)
	}
	e := &Exporter{
		signal: signal, url: target, headers: headers, gzip: env.gzip(), logger: logger,
		client: &http.Client{
			Timeout: env.timeout(), Transport: transport,
			// A redirect would turn the POST into a GET, or take the headers to another host.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
		wake: make(chan struct{}, 1), stopping: make(chan struct{}), stop: func() {},
	}
	headers.Set("Content-Type", "application/x-protobuf")
	headers.Set("User-Agent", cmp.Or(headers.Get("User-Agent"), "Chancery-OTLP-Exporter-Go"))
	if e.gzip {
		headers.Set("Content-Encoding", "gzip")
	}
	return e, nil
}

// parseEndpoint does not quote the text in its error, since it may hold a password.
func parseEndpoint(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.User != nil || u.Scheme != "http" && u.Scheme != "https" {
		return nil, errors.New("expected an http or https URL such as http://collector:4318")
	}
	return u, nil
}

// parseHeaders reads the format of OTEL_EXPORTER_OTLP_HEADERS. Errors do not quote the text, which holds secrets.
func parseHeaders(text string) (http.Header, error) {
	headers := http.Header{}
	for i, entry := range configdef.SplitList(text) {
		name, encoded, ok := strings.Cut(entry, "=")
		name = strings.TrimSpace(name)
		value, err := url.PathUnescape(strings.TrimSpace(encoded))
		if !ok || err != nil || !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return nil, fmt.Errorf("entry %d is invalid; expected name=value, with commas and percent signs in the value URL-encoded", i+1)
		}
		headers.Add(name, value)
	}
	return headers, nil
}

// environment reads the OTEL_EXPORTER_OTLP_* variables of one signal.
type environment struct {
	signal Signal
	logger *slog.Logger
}

const variablePrefix = "OTEL_EXPORTER_OTLP_"

// lookup returns the signal's own variable for an option if it is set, and otherwise the general one.
func (e environment) lookup(option string) (name, value string) {
	name = variablePrefix + strings.ToUpper(string(e.signal)) + "_" + option
	if os.Getenv(name) == "" {
		name = variablePrefix + option
	}
	return name, strings.TrimSpace(os.Getenv(name))
}

func (e environment) ignore(name, reason string) {
	e.logger.Warn("ignoring an OpenTelemetry variable", "variable", name, "signal", e.signal, "reason", reason)
}

// endpoint returns the URL to post to; empty if the signal is off.
func (e environment) endpoint() string {
	name, value := e.lookup("ENDPOINT")
	exporter := os.Getenv("OTEL_" + strings.ToUpper(string(e.signal)) + "_EXPORTER")
	if value == "" || strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true") || strings.EqualFold(exporter, "none") {
		return ""
	}
	switch protocolName, protocol := e.lookup("PROTOCOL"); strings.ToLower(protocol) {
	case "", "http/protobuf":
	case "grpc":
		e.ignore(name, protocolName+" is grpc, which is not supported; set otlp.endpoint to the collector's OTLP/HTTP port")
		return ""
	default:
		e.ignore(protocolName, "only http/protobuf is supported")
	}
	u, err := parseEndpoint(value)
	if err != nil {
		e.ignore(name, err.Error())
		return ""
	}
	if name == variablePrefix+"ENDPOINT" { // A signal's own URL is used as it is.
		u = u.JoinPath("v1", string(e.signal))
	}
	return u.String()
}

func (e environment) headers() http.Header {
	name, value := e.lookup("HEADERS")
	headers, err := parseHeaders(value)
	if err != nil {
		e.ignore(name, err.Error())
		return http.Header{}
	}
	return headers
}

func (e environment) gzip() bool {
	name, value := e.lookup("COMPRESSION")
	value = strings.ToLower(value)
	if value != "" && value != "none" && value != "gzip" {
		e.ignore(name, "expected gzip or none")
	}
	return value == "gzip"
}

// timeout returns the limit for one request; 0 means none.
func (e environment) timeout() time.Duration {
	name, value := e.lookup("TIMEOUT")
	if value == "" {
		return defaultTimeout
	}
	ms, err := strconv.ParseInt(value, 10, 64)
	if err != nil || ms < 0 {
		e.ignore(name, "expected a number of milliseconds")
		return defaultTimeout
	}
	return time.Duration(min(ms, math.MaxInt32)) * time.Millisecond
}
