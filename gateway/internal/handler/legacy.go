package handler

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/gateway/internal/wire"
	"chancery.example/chancery.git/services/kafka/api"
)

// Legacy reports whether a version that Kafka 4 removed is accepted anyway, without being advertised. That is OffsetCommit 1: old
// releases of sarama send it whatever ApiVersions says, and by default do not report that their commits fail.
func Legacy(key, version int16) bool { return key == kmsg.OffsetCommit.Int16() && version == 1 }

// upgrade rewrites a legacy request in the next version, whose response has the same format. It leaves other requests alone.
func upgrade(r *Request) error {
	if !Legacy(r.Key, r.Version) {
		return nil
	}
	q := kmsg.NewPtrOffsetCommitRequest()
	q.Version = r.Version
	if err := api.Parse(q, r.Body); err != nil {
		return wire.ErrMalformed
	}
	q.Version++
	r.Version = q.Version
	r.Body = q.AppendTo(nil)
	return nil
}
