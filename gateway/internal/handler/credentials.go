package handler

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/delegation"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/sasl"
	"chancery.example/chancery.git/services/kafka/scram"
)

// outsideLogin answers SaslHandshake and SaslAuthenticate. Those of a login never get here: the listener handles them.
func (*Handlers) outsideLogin(_ context.Context, _ *Request, q kmsg.Request) (kmsg.Response, error) {
	return sasl.IllegalState(q), nil
}

// refuseTokenRequest answers a request about delegation tokens on a connection that may not manage them.
func (*Handlers) refuseTokenRequest(_ context.Context, r *Request, q kmsg.Request) (kmsg.Response, error) {
	return delegation.NotAllowed(q, r.Conn.Principal), nil
}

func (h *Handlers) describeScramCredentials(_ context.Context, r *Request, q *kmsg.DescribeUserSCRAMCredentialsRequest) (kmsg.Response, error) {
	image := h.Image()
	return scram.Describe(q, r.Conn.Tenant, image.ScramCredentials(), image.ScramCredential), nil
}

func (h *Handlers) describeTokens(_ context.Context, _ *Request, q *kmsg.DescribeDelegationTokenRequest) (kmsg.Response, error) {
	return delegation.SecretOf(h.Node).Describe(q, h.Image().DelegationTokens()), nil
}

// checkStores rejects broker configs that name unusable key or trust stores.
func (h *Handlers) checkStores(x altered) error {
	if h.CheckStores != nil {
		if err := h.CheckStores(h.Image().Config(x.kind, x.name), x.values); err != nil {
			return errcode.InvalidRequest.Errorf("Invalid dynamic configuration: %v", err)
		}
	}
	return nil
}
