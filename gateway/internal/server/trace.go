package server

import "time"

// finishTrace exports the trace of an answered request if the tracer wants it, and links the latency histograms to it.
func (c *conn) finishTrace(x *exchange, written time.Time) {
	reason, keep := c.s.deps.Tracer.Choose(x.req.Trace, x.begun, written)
	if !keep {
		return
	}
	r := c.s.deps.Handlers.DescribeForTrace(&x.req)
	r.Reason = reason
	r.Begun = x.begun
	r.Ended = x.ended
	r.Written = written
	r.Err = x.err
	span := c.s.deps.Tracer.Export(x.req.Trace, r)
	m := c.s.metrics.api(x.req.Key)
	m.queue.SetExemplar(x.begun.Sub(r.Arrived), written, span)
	m.wait.SetExemplar(x.req.Waited, written, span)
	m.service.SetExemplar(x.ended.Sub(x.begun)-x.req.Waited, written, span)
	m.send.SetExemplar(written.Sub(x.ended), written, span)
	m.total.SetExemplar(written.Sub(r.Arrived), written, span)
}
