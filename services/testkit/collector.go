package testkit

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	metricspb "go.opentelemetry.io/proto/otlp/metrics/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"chancery.example/chancery.git/services/testkit/wait"
)

// Collector is an OTLP/HTTP receiver that keeps what it gets.
type Collector struct {
	// URL is the value for otlp.endpoint.
	URL string

	mu    sync.Mutex
	items []Item
}

// Item is a metric or a span.
type Item struct {
	// Name is a metric's name, or the path to a span, such as "Produce/call storaged/Produce/write".
	Name string
	// Attributes are those of the resource, and of a span and its ancestors.
	Attributes map[string]string
	// TraceID is in hexadecimal.
	TraceID  string
	Duration time.Duration
}

// StartCollector runs a collector until the test ends.
func StartCollector(t testing.TB) *Collector {
	c := &Collector{}
	decoders := map[string]func([]byte) ([]Item, error){"/v1/metrics": decodeMetrics, "/v1/traces": decodeSpans}
	mux := http.NewServeMux()
	for path, decode := range decoders {
		mux.HandleFunc("POST "+path, func(_ http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			if err != nil {
				return // The gateway was killed.
			}
			items, err := decode(body)
			if err != nil {
				t.Errorf("the collector cannot decode a request to %s: %v", path, err)
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			c.items = append(c.items, items...)
		})
	}
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	c.URL = server.URL
	return c
}

// Await returns the first item whose name has a prefix and that has the attributes, given as pairs of name and value.
func (c *Collector) Await(t testing.TB, prefix string, attributes ...string) (nearest Item) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	wait.Within(ctx, t, fmt.Sprintf("the collector to get %s with %q", prefix, attributes), func() (bool, error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		names := map[string]bool{}
		for _, item := range c.items {
			names[item.Name] = true
			if !strings.HasPrefix(item.Name, prefix) {
				continue
			}
			nearest = item
			if item.has(attributes) {
				return true, nil
			}
		}
		return false, fmt.Errorf("the nearest is %v, of %v", nearest, slices.Sorted(maps.Keys(names)))
	})
	return nearest
}

func (i Item) has(attributes []string) bool {
	for pair := range slices.Chunk(attributes, 2) {
		if i.Attributes[pair[0]] != pair[1] {
			return false
		}
	}
	return true
}

func decodeMetrics(body []byte) (items []Item, _ error) {
	var data metricspb.MetricsData
	err := proto.Unmarshal(body, &data)
	for _, resource := range data.ResourceMetrics {
		attributes := withAttributes(nil, resource.GetResource().GetAttributes())
		for _, scope := range resource.ScopeMetrics {
			for _, m := range scope.Metrics {
				items = append(items, Item{Name: m.Name, Attributes: attributes})
			}
		}
	}
	return items, err
}

// decodeSpans relies on gateways sending parents before their children.
func decodeSpans(body []byte) (items []Item, _ error) {
	var data tracepb.TracesData
	err := proto.Unmarshal(body, &data)
	byID := map[string]Item{}
	for _, resource := range data.ResourceSpans {
		for _, scope := range resource.ScopeSpans {
			for _, s := range scope.Spans {
				parent := byID[string(s.TraceId)+string(s.ParentSpanId)]
				item := Item{
					Name: strings.TrimPrefix(parent.Name+"/"+s.Name, "/"), TraceID: hex.EncodeToString(s.TraceId),
					Attributes: withAttributes(parent.Attributes, slices.Concat(resource.GetResource().GetAttributes(), s.Attributes)),
					Duration:   time.Duration(s.EndTimeUnixNano - s.StartTimeUnixNano),
				}
				byID[string(s.TraceId)+string(s.SpanId)] = item
				items = append(items, item)
			}
		}
	}
	return items, err
}

func withAttributes(inherited map[string]string, own []*commonpb.KeyValue) map[string]string {
	all := map[string]string{}
	maps.Copy(all, inherited)
	for _, a := range own {
		all[a.Key] = a.GetValue().GetStringValue()
	}
	return all
}
