package cli_test

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/testkit"
)

// movingCoordinator stands between a client and a cluster. It moves when the first request of one API arrives: from then on it
// refuses that API and DescribeGroups, until the client looks for the coordinator again.
type movingCoordinator struct {
	at   kmsg.Key
	code errcode.Code

	mu           sync.Mutex
	moved, stale bool
}

func (m *movingCoordinator) refuses(key kmsg.Key) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if key == m.at && !m.moved {
		m.moved = true
		m.stale = true
	} else if key == kmsg.FindCoordinator {
		m.stale = false
	}
	return m.stale && (key == m.at || key == kmsg.DescribeGroups)
}

func (m *movingCoordinator) dial(ctx context.Context, network, address string) (net.Conn, error) {
	server, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	client, front := net.Pipe()
	go func() {
		defer server.Close()
		defer front.Close()
		for m.exchange(front, server) == nil {
		}
	}()
	return client, nil
}

func (m *movingCoordinator) exchange(client, server net.Conn) error {
	frame, err := readFrame(client)
	if err != nil {
		return err
	}
	if m.refuses(kmsg.Key(binary.BigEndian.Uint16(frame[4:]))) {
		frame, err = refusal(frame, m.code)
	} else {
		_, err = server.Write(frame)
		if err == nil {
			frame, err = readFrame(server)
		}
	}
	if err == nil {
		_, err = client.Write(frame)
	}
	return err
}

// readFrame returns a request or response with its length in front.
func readFrame(r io.Reader) ([]byte, error) {
	frame := make([]byte, 4)
	if _, err := io.ReadFull(r, frame); err != nil {
		return nil, err
	}
	frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
	_, err := io.ReadFull(r, frame[4:])
	return frame, err
}

// refusal answers a request whose header has a client id and no tags.
func refusal(frame []byte, code errcode.Code) ([]byte, error) {
	key := int16(binary.BigEndian.Uint16(frame[4:]))
	version := int16(binary.BigEndian.Uint16(frame[6:]))
	body := frame[14+binary.BigEndian.Uint16(frame[12:]):]
	out := append(make([]byte, 4), frame[8:12]...)
	if api.Lookup(key).Flexible(version) {
		body = body[1:]
		out = append(out, 0)
	}
	req, err := api.Decode(key, version, body)
	if err != nil {
		return nil, err
	}
	out = api.ErrorResponse(req, code.Err()).AppendTo(out)
	binary.BigEndian.PutUint32(out, uint32(len(out)-4))
	return out, nil
}

func TestOffsetsChangeWhileTheCoordinatorMoves(t *testing.T) {
	t.Parallel()
	all := testkit.StartAll(t, testkit.AllOptions{Properties: testkit.CommandProperties()})
	expect(t, testkit.NewShell(t, all.Bootstrap), "chancery topics create t", "created")
	topic := kafkaadmin.Selection{Topic: "t"}
	for key, groupType := range map[kmsg.Key]string{
		kmsg.AlterShareGroupOffsets: kafkaadmin.ShareGroup, kmsg.DeleteShareGroupOffsets: kafkaadmin.ShareGroup,
		kmsg.OffsetDelete: kafkaadmin.ClassicGroup,
	} {
		for _, code := range []errcode.Code{errcode.NotCoordinator, errcode.CoordinatorLoadInProgress, errcode.CoordinatorNotAvailable} {
			group := key.Name() + "-" + code.Name()
			t.Run(group, func(t *testing.T) {
				t.Parallel()
				coordinator := &movingCoordinator{at: key, code: code}
				client, err := kgo.NewClient(kgo.SeedBrokers(all.Bootstrap), kgo.Dialer(coordinator.dial))
				check(t, err)
				defer client.Close()
				admin := kafkaadmin.New(client)
				wantOffsets := func(want int) {
					t.Helper()
					g, err := admin.Group(t.Context(), group)
					check(t, err)
					if len(g.Offsets) != want {
						t.Fatalf("got the offsets %+v, want %d", g.Offsets, want)
					}
				}
				plan, err := admin.PlanReset(t.Context(), kafkaadmin.Reset{
					Group: group, Type: groupType, Topics: []kafkaadmin.Selection{topic}, To: kafkaadmin.AtOffset(0),
				})
				check(t, err)
				check(t, admin.ApplyReset(t.Context(), plan))
				wantOffsets(1)
				_, err = admin.DeleteOffsets(t.Context(), group, topic)
				check(t, err)
				wantOffsets(0)
				coordinator.mu.Lock()
				defer coordinator.mu.Unlock()
				if !coordinator.moved {
					t.Errorf("got no %s request, want one that is refused", key.Name())
				}
			})
		}
	}
}
