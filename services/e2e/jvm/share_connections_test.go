//go:build jvm

package jvm

import (
	"context"
	"encoding/binary"
	"net"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareConnections notes which side has ended the connections of a franz-go client's share sessions. A session ends with its
// connection, as in Kafka, so a gateway is not to blame for an acknowledgement that fails after the client's own close.
type shareConnections struct {
	// closedByClient says for each broker id whether the client closed the last such connection while it was healthy.
	closedByClient sync.Map
}

func (s *shareConnections) options() []kgo.Opt {
	return []kgo.Opt{kgo.WithHooks(s), kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &watchedConn{Conn: conn}, nil
	})}
}

// OnBrokerDisconnect runs before franz-go closes the connection and fails its requests.
func (s *shareConnections) OnBrokerDisconnect(broker kgo.BrokerMetadata, conn net.Conn) {
	if c, ok := conn.(*watchedConn); ok && c.shares.Load() {
		s.closedByClient.Store(broker.NodeID, !c.broken.Load())
	}
}

func (s *shareConnections) clientHasClosed(client *kgo.Client, topic string, partition int32) bool {
	leader, _, _ := client.PartitionLeader(topic, partition)
	closed, _ := s.closedByClient.Load(leader)
	return closed == true
}

type watchedConn struct {
	net.Conn
	shares, broken atomic.Bool
}

func (c *watchedConn) Read(b []byte) (int, error) { return c.noteFailure(c.Conn.Read(b)) }

// Write gets one whole request: its size, and then its API key.
func (c *watchedConn) Write(request []byte) (int, error) {
	if kmsg.Key(binary.BigEndian.Uint16(request[4:])) == kmsg.ShareFetch {
		c.shares.Store(true)
	}
	return c.noteFailure(c.Conn.Write(request))
}

func (c *watchedConn) noteFailure(n int, err error) (int, error) {
	if err != nil {
		c.broken.Store(true)
	}
	return n, err
}
