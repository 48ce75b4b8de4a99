package server

import (
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/gateway/internal/handler"
	"chancery.example/chancery.git/gateway/internal/inbound"
	"chancery.example/chancery.git/gateway/internal/wire"
)

// exchange is one request and its response.
type exchange struct {
	req   inbound.Request
	api   *handler.API
	batch *batch
	// begun is when handling started, ended when the response was ready.
	begun, ended time.Time
	// settled ensures that a request ends only once, even if its handler answers after a panic. failed means that err is set.
	settled, failed atomic.Bool
	// done is guarded by the connection's mutex, and so are message and err once it is set. A nil message without an error means no
	// response; an error closes the connection after the earlier responses are sent.
	done    bool
	message *wire.Message
	err     error
}

// settle stores the outcome, and reports whether it is the first.
func (x *exchange) settle(m *wire.Message, err error) bool {
	if x.settled.Swap(true) {
		return false
	}
	x.message = m
	x.err = err
	if err != nil {
		x.failed.Store(true)
	}
	return true
}

// worked is the gateway's own time for a request that has ended. The requests of a batch divide theirs.
func (x *exchange) worked() time.Duration {
	return max(0, x.ended.Sub(x.begun)-x.req.Waited) / time.Duration(len(x.batch.exchanges))
}

// timedAlike reports whether two requests took the same time in each stage, so that the metrics can count them together.
func (x *exchange) timedAlike(y *exchange) bool {
	return x.batch == y.batch && x.ended.Equal(y.ended) && x.req.Waited == y.req.Waited && x.err == nil && y.err == nil
}
