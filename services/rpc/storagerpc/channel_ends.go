package storagerpc

import (
	"io"
	"sync"
)

// channelEnds holds the server ends of the side channels opened by clients on the same machine, keyed by client-chosen token.
type channelEnds[C io.Closer] struct {
	mu      sync.Mutex
	byToken map[[channelTokenBytes]byte]*channelEnd[C]
	closed  bool
}

// channelEnd is the server's end of one channel. Sends are serialized by mu.
type channelEnd[C io.Closer] struct {
	conn C
	mu   sync.Mutex
}

// add registers a new channel. It returns false if the channel is rejected.
func (c *channelEnds[C]) add(token [channelTokenBytes]byte, conn C) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.byToken[token] != nil {
		return false
	}
	if c.byToken == nil {
		c.byToken = map[[channelTokenBytes]byte]*channelEnd[C]{}
	}
	c.byToken[token] = &channelEnd[C]{conn: conn}
	return true
}

// get returns the channel with a token, or nil.
func (c *channelEnds[C]) get(token [channelTokenBytes]byte) *channelEnd[C] {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byToken[token]
}

// remove closes a channel.
func (c *channelEnds[C]) remove(token [channelTokenBytes]byte) {
	c.mu.Lock()
	e := c.byToken[token]
	delete(c.byToken, token)
	c.mu.Unlock()
	if e != nil {
		_ = e.conn.Close() // there is nothing left to send
	}
}

// close closes all channels and rejects new ones.
func (c *channelEnds[C]) close() {
	c.mu.Lock()
	all := c.byToken
	c.byToken = nil
	c.closed = true
	c.mu.Unlock()
	for _, e := range all {
		_ = e.conn.Close() // there is nothing left to send
	}
}
