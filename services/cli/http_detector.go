package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
)

var errHTTP = errors.New("it speaks HTTP")

// httpDetector notices a bootstrap address that is an HTTP port. Such a server waits for a line end, which the client's first
// request lacks, so the mistake would only show as a timeout.
type httpDetector struct {
	ctx   context.Context
	reach *reach
}

// OnBrokerWrite implements kgo.HookBrokerWrite.
func (d httpDetector) OnBrokerWrite(broker kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	const silence = 500 * time.Millisecond
	if broker.NodeID >= 0 || kmsg.Key(key) != kmsg.ApiVersions || err != nil {
		return
	}
	go func() {
		if kafkaadmin.Pause(d.ctx, silence) == nil && !d.reach.hasAnswer() && speaksHTTP(d.ctx, net.JoinHostPort(broker.Host, fmt.Sprint(broker.Port))) {
			d.reach.record(broker, errHTTP)
		}
	}()
}

// speaksHTTP sends a valid ApiVersions request, so that a broker that is merely slow logs no error.
func speaksHTTP(ctx context.Context, address string) bool {
	const lineEnds = 0x0d0a0d0a // as the correlation id
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return false
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	if _, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), lineEnds)); err != nil {
		return false
	}
	var start [4]byte
	_, err = io.ReadFull(conn, start[:])
	return err == nil && string(start[:]) == "HTTP"
}
