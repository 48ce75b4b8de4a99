package server

import (
	"sync/atomic"
	"time"

	"chancery.example/chancery.git/gateway/internal/handler"
	"chancery.example/chancery.git/gateway/internal/memory"
	"chancery.example/chancery.git/gateway/internal/wire"
)

// exchange is one request and its response.
type exchange struct {
	req     handler.Request
	api     *handler.API
	metrics *apiMetrics
	lease   memory.Lease
	// begun is when handling started, ended when the response was ready.
	begun, ended time.Time
	// answered ensures that an asynchronous request completes only once.
	answered atomic.Bool
	// burst is set for asynchronous requests.
	burst *burst
	// done is guarded by the connection's mutex, and so are message and err once it is set. A nil message without an error means no
	// response; an error closes the connection after the earlier responses are sent.
	done    bool
	message *wire.Message
	err     error
}

// newExchange reuses only the exchanges of asynchronous APIs: other handlers may keep their request.
func (c *conn) newExchange(api *handler.API) *exchange {
	if api.Start == nil {
		return &exchange{api: api}
	}
	x := c.newBurst().add()
	x.api = api
	return x
}

// worked is the gateway's own time for a request that has ended. The requests of a burst divide theirs.
func (x *exchange) worked() time.Duration {
	d := max(0, x.ended.Sub(x.begun)-x.req.Waited)
	if x.burst != nil {
		d /= time.Duration(len(x.burst.exchanges))
	}
	return d
}

// timedAlike reports whether two requests took the same time in each stage, so that the metrics can count them together.
func (x *exchange) timedAlike(y *exchange) bool {
	return x.burst != nil && x.burst == y.burst && x.ended.Equal(y.ended) && x.req.Waited == y.req.Waited && x.err == nil && y.err == nil
}
