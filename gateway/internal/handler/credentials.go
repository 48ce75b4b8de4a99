package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/sasl"
)

// outsideLogin answers SaslHandshake and SaslAuthenticate. Those of a login never get here: the listener handles them.
func outsideLogin[Q kmsg.Request](_ *Handlers, _ context.Context, _ *Request, q Q) (kmsg.Response, error) {
	return sasl.IllegalState(q), nil
}
