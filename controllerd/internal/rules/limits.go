package rules

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/mutationquota"
	"chancery.example/chancery.git/controllerd/internal/tenantlimit"
	"chancery.example/chancery.git/services/base/saturate"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/quota/clientquota"
)

// newGrants begins the check of a request against its tenants' limits.
func (m *Manager) newGrants() *tenantlimit.Grants {
	return tenantlimit.NewGrants(m.image, m.settings.Refused)
}

// limitWrites replaces a decision by a refusal if its tenant has written too much lately.
func (m *Manager) limitWrites(req kmsg.Request, d Decision) Decision {
	if err := m.writes.Charge(m.image, m.now, d.Records, m.settings.Refused); err != nil {
		return Decision{Reply: api.ErrorResponse(req, err)}
	}
	return d
}

// meterOf returns what charges a request to its caller's controller_mutation_rate; nil if there is no such quota.
func (m *Manager) meterOf(req kmsg.Request, caller Caller) *mutationquota.Meter {
	if !caller.ViaListener {
		return nil
	}
	user := clientquota.User(caller.Principal)
	quota, limited := clientquota.Resolve(m.image.ClientQuota, clientquota.ControllerMutationRate, user, caller.ClientID)
	if !limited {
		return nil
	}
	seconds := int64(configdef.ControllerQuotaWindowNum.Of(m.node())) * int64(configdef.ControllerQuotaWindowSizeSeconds.Of(m.node()))
	return m.mutations.Meter(req, quota, saturate.Duration(seconds, time.Second), m.now)
}
