package storagerpc

import (
	"context"
	"net"

	"chancery.example/chancery.git/services/lib/mtls"
	"chancery.example/chancery.git/services/lib/transport"
)

// recordSocketBytes is the size of a channel's socket buffers, as far as the system permits: the writer then seldom waits for
// the reader.
const recordSocketBytes = 2 << 20

// recordChannelName is channelName for the records of the instance at an address.
func recordChannelName(address string) *net.UnixAddr {
	return &net.UnixAddr{Name: "@chancery/records/" + address, Net: "unix"}
}

// dialRecords opens a channel to the instance at an address, if it is on this machine.
func dialRecords(address string, pool *transport.Pool, id *mtls.Identity) (*recordChannel, error) {
	conn, token, err := dialSamePeer(recordChannelName(address), id, mtls.Tiering)
	if err != nil {
		return nil, err
	}
	return newRecordChannel(token, conn, pool), nil
}

// listen accepts clients' channels until the context is cancelled.
func (c *recordChannels) listen(ctx context.Context, address string, id *mtls.Identity) error {
	return listenSamePeer(ctx, recordChannelName(address), id, func(conn *net.UnixConn, token [channelTokenBytes]byte) {
		// A smaller buffer than requested is fine.
		if conn.SetWriteBuffer(recordSocketBytes) != nil || !c.add(token, conn) {
			_ = conn.Close() // nothing was sent on it
			return
		}
		_, _ = conn.Read(make([]byte, 1)) // a client sends nothing more, so this blocks until the channel closes
		c.remove(token)
	})
}
