package growth

import (
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Users' tests often wait only for the port, and then ask once.
func TestThePortOfAllOpensWhenItServes(t *testing.T) {
	s := startSingle(t)
	all := s.create(20, 10, 1)
	_, err := s.AdminClient.FetchOffsets(t.Context(), "readers")
	ok(t, err)
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		s.stop(signal)
		s.launch()
		for deadline := time.Now().Add(timeout); ; {
			socket, err := net.Dial("tcp", s.address)
			if err == nil {
				socket.Close()
				break
			} else if time.Now().After(deadline) {
				t.Fatal(err)
			}
		}
		c := s.dial()
		answer, err := c.ask(&kmsg.MetadataRequest{Version: 12})
		ok(t, err)
		metadata := answer.(*kmsg.MetadataResponse)
		if len(metadata.Brokers) != 1 || len(metadata.Topics) < 20 {
			t.Errorf("after %v: got %d brokers and %d topics, want 1 and at least 20", signal, len(metadata.Brokers), len(metadata.Topics))
		}
		for _, topic := range metadata.Topics {
			if err := kerr.ErrorForCode(topic.Partitions[0].ErrorCode); err != nil {
				t.Fatalf("after %v: the metadata of %s: %v", signal, *topic.Topic, err)
			}
		}
		ok(t, c.produce([]byte("x"), all...))
		answer, err = c.ask(&kmsg.OffsetFetchRequest{Version: 7, Group: "readers"})
		ok(t, err)
		if err := kerr.ErrorForCode(answer.(*kmsg.OffsetFetchResponse).ErrorCode); err != nil {
			t.Errorf("after %v: the offsets of a group: %v", signal, err)
		}
	}
}
