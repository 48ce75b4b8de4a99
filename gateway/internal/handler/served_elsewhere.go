package handler

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// whileElsewhere are the APIs, besides those of whileReadOnly, that a tenant keeps while another cluster serves it. Producers are refused
// or made to wait by their topics' states. The controller refuses new topics, but applications that start ask for those that exist.
var whileElsewhere = []kmsg.Key{kmsg.AddPartitionsToTxn, kmsg.CreateTopics}

// whileFenced are those by which a fenced tenant revokes. The controller refuses the rest of what they can do.
var whileFenced = []kmsg.Key{kmsg.CreateACLs, kmsg.DeleteACLs, kmsg.AlterUserSCRAMCredentials}

// checkServedHere returns the error for a request that the client's tenant can make only in the cluster that serves it.
func (h *Handlers) checkServedHere(r *Request, key kmsg.Key) error {
	image := h.Image()
	reason := metadata.CheckServedHere(image, r.Conn.Tenant)
	if reason == nil || slices.Contains(whileReadOnly, key) || slices.Contains(whileElsewhere, key) {
		return nil
	}
	if image.Mirrors().Tenant(r.Conn.Tenant).Is(mirror.Fenced) && slices.Contains(whileFenced, key) {
		return nil
	}
	return errcode.PolicyViolation.Errorf("%v", reason)
}

// checkNewTopics says why no topic is created for the client's tenant as a side effect.
func (h *Handlers) checkNewTopics(r *Request) error {
	if reason := metadata.CheckMayCreate(h.Image(), r.Conn.Tenant); reason != nil {
		return errcode.PolicyViolation.Errorf("%v", reason)
	}
	return h.checkSuspension(r, kmsg.CreateTopics)
}
