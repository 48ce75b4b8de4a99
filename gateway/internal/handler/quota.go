package handler

import (
	"bytes"
	"encoding/binary"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/throttle"
	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/kafka/api"
)

// This file charges each request to its connection's quotas, partly on arrival and partly with the response, and writes the resulting
// throttle time into the response. A connection that is over a quota is muted: the gateway reads no further request from it until that time
// has passed.

const (
	// baseRequestTime stands for the work on a request that the gateway does not time: the network, and the services behind it.
	baseRequestTime = 50 * time.Microsecond
	// maxRequestTime keeps a stall of the gateway from being charged to the client.
	maxRequestTime = 50 * time.Millisecond
	// maxShareThrottle bounds how long a share consumer is told to hold back its requests, and with them its acknowledgements.
	maxShareThrottle = 100 * time.Millisecond
)

// MutedBy returns the resources whose quotas mute a connection after a request.
//
// Only Fetch waits for the read quotas in this way. A share consumer's acknowledgements must get through before its locks expire,
// so ShareFetch waits in its handler instead.
func (a *API) MutedBy() throttle.Set {
	if kmsg.Key(a.Key) == kmsg.Fetch {
		return throttle.All
	}
	return throttle.All &^ throttle.Reads
}

// ChargeArrival charges what is known before a request runs.
func ChargeArrival(r *Request) {
	r.Quota.Charge(r.Arrived, throttle.Requests, 1)
	// Timed requests count toward request_percentage. WriteTxnMarkers does not, nor does Produce with acks=0.
	r.Timed = kmsg.Key(r.Key) != kmsg.WriteTxnMarkers
	if kmsg.Key(r.Key) == kmsg.Produce {
		if !r.OverQuota {
			r.Quota.Charge(r.Arrived, throttle.Produced, int64(r.SizeBytes))
		}
		in := wire.NewReader(r.Body)
		in.NullableString(r.Version >= 9)
		r.Timed = in.Int16() != 0 // acks
	}
	if r.Timed {
		r.Quota.Charge(r.Arrived, throttle.RequestTime, int64(baseRequestTime))
	}
}

// ChargeResponse charges the rest when the handler is done, and sets the throttle time of the response, which may be nil. worked is
// the gateway's own time for the request.
func (a *API) ChargeResponse(r *Request, m *wire.Message, worked time.Duration, now time.Time) {
	if r.Timed {
		r.Quota.Charge(now, throttle.RequestTime, int64(min(worked, maxRequestTime)))
	}
	if m == nil {
		return
	}
	key := kmsg.Key(r.Key)
	if (key == kmsg.Fetch || key == kmsg.ShareFetch) && !r.OverQuota {
		r.Quota.Charge(now, throttle.Fetched, int64(m.Len()))
	}
	if !r.Quota.Limited() || !a.Serves(r.Version) {
		return
	}
	body := m.B[r.ResponseBodyAt():]
	// These responses come from the controller, and begin with the throttle time that it has set for controller_mutation_rate.
	if (key == kmsg.CreateTopics || key == kmsg.DeleteTopics || key == kmsg.CreatePartitions) && len(body) >= 4 {
		r.Quota.Impose(now, time.Duration(binary.BigEndian.Uint32(body))*time.Millisecond)
	}
	d := r.Quota.ThrottleTime(now, a.MutedBy())
	if key == kmsg.ShareFetch {
		d = max(d, min(r.Quota.ThrottleTime(now, throttle.Reads), maxShareThrottle))
	}
	if d > 0 || r.OverQuota {
		raiseThrottleTime(a.Spec, r.Version, body, d)
	}
}

// raiseThrottleTime edits an encoded response in place, if its version has a throttle time.
func raiseThrottleTime(spec *api.Spec, version int16, body []byte, wait time.Duration) {
	ms := int32(min(max(1, wait.Milliseconds()), math.MaxInt32))
	resp, ok := kmsg.ResponseForKey(spec.Key).(interface {
		kmsg.Response
		kmsg.ThrottleResponse
		kmsg.SetThrottleResponse
	})
	if !ok {
		return
	}
	resp.SetVersion(version)
	// Encoding an empty response with the throttle time -1 shows whether this version has that field first.
	resp.SetThrottle(-1)
	if bytes.HasPrefix(resp.AppendTo(nil), []byte{0xff, 0xff, 0xff, 0xff}) {
		// Most responses begin with it. Decoding a large one would take memory, and those of fetches lack their records.
		binary.BigEndian.PutUint32(body, max(binary.BigEndian.Uint32(body), uint32(ms)))
		return
	}
	if resp.ReadFrom(body) != nil {
		return
	}
	current, _ := resp.Throttle()
	resp.SetThrottle(max(current, ms))
	if edited := resp.AppendTo(make([]byte, 0, len(body))); len(edited) == len(body) {
		copy(body, edited)
	}
}
