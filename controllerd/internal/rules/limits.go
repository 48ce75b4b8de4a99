package rules

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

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

// Metered runs decide under a client's controller_mutation_rate, and sets the throttle time of its reply. It also returns the
// partitions that it has charged.
func (m *Manager) Metered(req kmsg.Request, principal, clientID string, decide func(*Manager) (Decision, error)) (Decision, int64, error) {
	quota, limited := clientquota.Resolve(m.image.ClientQuota, clientquota.ControllerMutationRate, clientquota.User(principal), clientID)
	if limited {
		seconds := int64(configdef.ControllerQuotaWindowNum.Of(m.node())) * int64(configdef.ControllerQuotaWindowSizeSeconds.Of(m.node()))
		m.meter = m.mutations.Meter(req, quota, saturate.Duration(seconds, time.Second), m.now)
		defer func() { m.meter = nil }()
	}
	d, err := decide(m)
	return d, m.meter.Finish(d.Reply), err
}
