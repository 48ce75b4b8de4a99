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
	if _, err := Lag.Get(t.Context(), plainKafka{}, Query{}); !errors.Is(err, ErrUnsupported) {
		t.Errorf("got %v, want ErrUnsupported", err)
	}
}

func TestBadRequests(t *testing.T) {
	for _, body := range []string{``, `[]`, `{"limit":-1}`, `{"by":"age"}`, `{"groups":"g"}`, `{}` + strings.Repeat(" ", MaxRequestBytes)} {
		if _, err := ParseRequest([]byte(body)); errcode.Of(err) != errcode.InvalidRequest {
			t.Errorf("%.20q: got %v, want INVALID_REQUEST", body, err)
		}
	}
}

func FuzzParseRequest(f *testing.F) {
	f.Add([]byte(`{"name":"lag","groups":["g"],"limit":3,"by":"bytes","future":1}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		if r, err := ParseRequest(body); err == nil && r.Limit < 0 || err != nil && errcode.Of(err) != errcode.InvalidRequest {
			t.Errorf("got %+v, %v; want a valid request or INVALID_REQUEST", r, err)
		}
	})
}
