package report

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
)

type plainKafka struct{}

func (plainKafka) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	return req.ResponseKind(), nil
}

func TestABrokerThatIgnoresTheTag(t *testing.T) {
	if _, err := Lag.Get(t.Context(), plainKafka{}, LagQuery{}); !errors.Is(err, ErrUnsupported) {
		t.Errorf("got %v, want ErrUnsupported", err)
	}
}

func parseLag(body []byte) (LagQuery, error) {
	r, err := ParseRequest(body)
	if err != nil {
		return LagQuery{}, err
	}
	return Lag.QueryOf(r)
}

// Gateways choose an instance by a checksum of these bytes, so those of two releases must agree on them.
func TestARequestIsOneFlatObject(t *testing.T) {
	for want, q := range map[string]Querier{
		`{"name":"r"}`: Query{},
		`{"name":"r","groups":["g"],"partitions":true,"limit":3,"tenant":"p"}`: LagQuery{
			Groups: []string{"g"}, Partitions: true, Query: Query{Limit: 3, Tenant: "p"},
		},
	} {
		if got, err := Encode("r", q); err != nil || string(got) != want {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	}
}

func TestBadRequests(t *testing.T) {
	for _, body := range []string{``, `[]`, `{"limit":-1}`, `{"by":"age"}`, `{"groups":"g"}`, `{}` + strings.Repeat(" ", MaxRequestBytes)} {
		if _, err := parseLag([]byte(body)); errcode.Of(err) != errcode.InvalidRequest {
			t.Errorf("%.20q: got %v, want INVALID_REQUEST", body, err)
		}
	}
}

func FuzzParseRequest(f *testing.F) {
	f.Add([]byte(`{"name":"lag","groups":["g"],"limit":3,"by":"bytes","future":1}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		if r, err := parseLag(body); err == nil && r.Limit < 0 || err != nil && errcode.Of(err) != errcode.InvalidRequest {
			t.Errorf("got %+v, %v; want a valid request or INVALID_REQUEST", r, err)
		}
	})
}
