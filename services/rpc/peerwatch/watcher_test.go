package peerwatch

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	controllerv1 "chancery.example/chancery.git/proto/controller/v1"
	reportv1 "chancery.example/chancery.git/proto/report/v1"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/rpc/transport"
)

// scene is gateway 1 and its way to node 1.
type scene struct {
	*Watcher
	image *metadata.Image

	mu sync.Mutex
	// Connections numbered below lostBelow get no answers.
	dialed, open, lostBelow int
	delay                   time.Duration
	answer                  error
	noController            bool
	reports                 []string
}

type fakeConn struct {
	transport.Conn
	s      *scene
	number int
}

func (c fakeConn) Invoke(ctx context.Context, _ string, _, _ any, _ ...grpc.CallOption) error {
	c.s.mu.Lock()
	delay := c.s.delay
	answer := c.s.answer
	if c.number < c.s.lostBelow {
		delay = time.Hour
	}
	c.s.mu.Unlock()
	select {
	case <-time.After(delay):
		return answer
	case <-ctx.Done():
		return transport.FromStatus(ctx, transport.ToStatus(ctx.Err()))
	}
}

func (c fakeConn) Close() error {
	c.s.set(func() { c.s.open-- })
	return nil
}

func (s *scene) set(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

func imageOf(t *testing.T, records ...metarecord.Record) *metadata.Image {
	d, err := metadata.Empty("c").Apply(int64(len(records)), 1, records...)
	if err != nil {
		t.Fatal(err)
	}
	return d.Image()
}

func startScene(t *testing.T) *scene {
	s := &scene{image: imageOf(t, &metarecord.RegisterBrokerRecord{BrokerID: 1, EndPoints: []metarecord.Endpoint{{Name: metadata.GRPCEndpoint}}})}
	s.Watcher = New(Config{
		Self: metadata.Member{Kind: metadata.Gateway, ID: 1}, Image: func() metadata.Reader { return s.image },
		Dial: func(metadata.Member, string) (conn transport.Conn, _ error) {
			s.set(func() {
				conn = fakeConn{s: s, number: s.dialed}
				s.dialed++
				s.open++
			})
			return conn, nil
		},
		Report: func(ctx context.Context, req *controllerv1.ReportLinksRequest) error {
			away := false
			s.set(func() {
				away = s.noController
				s.reports = append(s.reports, fmt.Sprint(len(req.GetUnreachable())))
			})
			if away {
				<-ctx.Done()
			}
			return ctx.Err()
		},
	})
	if err := s.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Stop(context.Background()); err != nil || s.open != 0 {
			t.Errorf("Stop: %v, with %d connections left open", err, s.open)
		}
	})
	time.Sleep(3500 * time.Millisecond)
	return s
}

func TestWhatIsNoBrokenLink(t *testing.T) {
	for name, change := range map[string]func(*scene){
		"all is well":              func(*scene) {},
		"one connection is lost":   func(s *scene) { s.lostBelow = s.dialed },
		"answers take four second": func(s *scene) { s.delay = 4 * time.Second },
		"a release without probes": func(s *scene) { s.answer = errcode.UnsupportedVersion.Wrap(errors.New("unimplemented")) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startScene(t)
				s.set(func() { change(s) })
				time.Sleep(time.Minute)
				s.set(func() {
					if len(s.reports) > 0 {
						t.Errorf("got the reports %v, want none", s.reports)
					}
				})
			})
		})
	}
}

func TestABrokenLinkIsReportedUntilItWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startScene(t)
		s.set(func() { s.lostBelow = 1 << 30 })
		time.Sleep(5 * time.Second)
		if s.Warning() != nil {
			t.Fatalf("after 5 s: %v, want no warning yet", s.Warning())
		}
		time.Sleep(time.Second)
		if got, want := fmt.Sprint(s.Warning()), "gateway 1 cannot reach node 1"; got != want || s.Reaches(metadata.StorageNode(1)) || s.Isolated() {
			t.Fatalf("after 6 s: got %q, isolated %t; want %q, and not isolated", got, s.Isolated(), want)
		}
		s.set(func() { s.noController = true })
		time.Sleep(5 * time.Second)
		if !s.Isolated() {
			t.Fatal("not isolated without nodes and controllers")
		}
		s.set(func() {
			s.lostBelow = 0
			s.noController = false
		})
		time.Sleep(5 * time.Second)
		s.set(func() {
			if last := s.reports[len(s.reports)-1]; last != "0" {
				t.Errorf("after the repair the last report has %s peers, want 0", last)
			}
			s.reports = nil
		})
		time.Sleep(time.Minute)
		s.set(func() {
			if len(s.reports) > 0 || s.open != 1 {
				t.Errorf("got %d more reports and %d connections, want 0 and 1", len(s.reports), s.open)
			}
		})
	})
}

func TestAPeerSaysWhetherAGatewayIsReplaced(t *testing.T) {
	gateway := func(id int32, listener string, fenced bool) metarecord.Record {
		return &metarecord.RegisterServiceRecord{Kind: int8(metadata.Gateway), ID: id, Fenced: fenced, EndPoints: []metarecord.Endpoint{{Name: listener}}}
	}
	for name, c := range map[string]struct {
		records []metarecord.Record
		offset  int64
		want    bool
	}{
		"fenced beside another":      {[]metarecord.Record{gateway(1, "A", true), gateway(2, "A", false)}, 0, true},
		"forgotten":                  {[]metarecord.Record{gateway(2, "A", false)}, 0, true},
		"the caller knows more":      {[]metarecord.Record{gateway(1, "A", true), gateway(2, "A", false)}, 9, false},
		"all are fenced":             {[]metarecord.Record{gateway(1, "A", true), gateway(2, "A", true)}, 0, false},
		"the other is for others":    {[]metarecord.Record{gateway(1, "A", true), gateway(2, "B", false)}, 0, false},
		"the controller still hears": {[]metarecord.Record{gateway(1, "A", false), gateway(2, "A", false)}, 0, false},
	} {
		image := imageOf(t, c.records...)
		peer := responder{image: func() metadata.Reader { return image }}
		got, err := peer.Probe(t.Context(), &reportv1.ProbeRequest{GatewayId: new(int32(1)), MetadataOffset: c.offset})
		if err != nil || got.GetReplaced() != c.want {
			t.Errorf("%s: got %v, %v; want %t", name, got, err, c.want)
		}
	}
}
