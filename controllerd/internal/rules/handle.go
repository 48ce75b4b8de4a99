package rules

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/acls"
	"chancery.example/chancery.git/controllerd/internal/mirrors"
	"chancery.example/chancery.git/controllerd/internal/mutationquota"
	"chancery.example/chancery.git/controllerd/internal/quotas"
	"chancery.example/chancery.git/controllerd/internal/tenants"
	"chancery.example/chancery.git/controllerd/internal/users"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Caller is who sends a request.
type Caller struct {
	// Principal is empty if a service asks on its own behalf. A client always has one.
	Principal, ClientID string
	// Trusted means that a service of the cluster has sent the request, or has passed it on.
	Trusted bool
	// ViaListener means that the request came through a listener for clients. Only such requests have quotas.
	ViaListener bool
}

// request is what the rules need to know of the caller during one decision. It is passed along and never stored, so that no
// decision is made in the name of an earlier caller.
type request struct {
	// tenant is empty for the operator and for services.
	tenant tenant.Prefix
	// isOwn means that a service asks on its own behalf.
	isOwn bool
	// choosesConfigs means that a user has chosen the configs of the new topics, so they may be both compacted and tiered.
	choosesConfigs bool
	// meter is nil if the caller has no controller_mutation_rate.
	meter *mutationquota.Meter
}

// ownRequest is that of a service. Only services change links, mirrors and the balancer, having checked their clients' rights.
func ownRequest() request { return request{isOwn: true} }

// Handle decides on a request in Kafka's format. False means that controllers do not answer such requests.
func (m *Manager) Handle(req kmsg.Request, caller Caller) (Decision, bool) {
	from := request{
		tenant: tenant.PrefixOfPrincipal(caller.Principal),
		isOwn:  caller.Trusted && caller.Principal == "",
		meter:  m.meterOf(req, caller),
	}
	d, known := m.decide(req, caller, from)
	if err := mirrors.CheckAccessChange(m.image, req, d.Records); err != nil {
		d = Decision{Reply: api.ErrorResponse(req, err)}
	}
	d = m.limitWrites(req, d)
	d.Mutations = from.meter.Finish(d.Reply)
	return d, known
}

func (m *Manager) decide(req kmsg.Request, caller Caller, from request) (Decision, bool) {
	switch r := req.(type) {
	case *kmsg.CreateTopicsRequest:
		return m.createTopics(from, r), true
	case *kmsg.DeleteTopicsRequest:
		return m.deleteTopics(from, r), true
	case *kmsg.CreatePartitionsRequest:
		return m.createPartitions(from, r), true
	case *kmsg.IncrementalAlterConfigsRequest:
		if from.isOwn {
			return m.changeOwnResources(r), true
		}
		return m.incrementalAlterConfigs(from, r), true
	case *kmsg.AlterConfigsRequest:
		return m.alterConfigs(from, r), true
	case *kmsg.CreateACLsRequest:
		return m.logged("creating ACLs", atomically(acls.Create(m.image, r, m.newID, m.newGrants()))), true
	case *kmsg.DeleteACLsRequest:
		return m.logged("deleting ACLs", atomically(acls.Delete(m.image, r, from.tenant))), true
	case *kmsg.ElectLeadersRequest:
		return m.ElectLeaders(r), true
	case *kmsg.AlterPartitionAssignmentsRequest:
		return m.alterPartitionReassignments(from, r), true
	case *kmsg.ListPartitionReassignmentsRequest:
		return m.ListPartitionReassignments(r, from.tenant), true
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		rules := users.Rules{Image: m.image, Now: m.now, Grants: m.newGrants(), Logger: m.logger}
		return atomically(rules.Alter(r)), true
	case *kmsg.CreateDelegationTokenRequest:
		return decided(m.tokens.Create(r, caller.Principal, m.now, m.newID(), m.newGrants())), true
	case *kmsg.RenewDelegationTokenRequest:
		return decided(m.tokens.Renew(r, caller.Principal, m.now)), true
	case *kmsg.ExpireDelegationTokenRequest:
		return decided(m.tokens.Expire(r, caller.Principal, m.now)), true
	case *kmsg.UpdateFeaturesRequest:
		return m.UpdateFeatures(r), true
	case *kmsg.UnregisterBrokerRequest:
		return m.UnregisterBroker(r), true
	case *kmsg.UnregisterControllerRequest:
		return m.UnregisterController(r), true
	case *kmsg.BrokerRegistrationRequest:
		return m.RegisterBroker(r), true
	case *kmsg.BrokerHeartbeatRequest:
		return m.BrokerHeartbeat(r), true
	case *kmsg.AlterPartitionRequest:
		return m.AlterPartition(r), true
	case *kmsg.AssignReplicasToDirsRequest:
		return m.AssignReplicasToDirs(r), true
	case *kmsg.AllocateProducerIDsRequest:
		return m.AllocateProducerIDs(r, caller.Trusted), true
	case *kmsg.ControllerRegistrationRequest:
		return m.RegisterController(r, caller.Trusted), true
	}
	return Decision{}, false
}

// changeOwnResources decides on the resources that Kafka does not have. The balancer's changes are planned first, off the event loop,
// and come as ChangeBalancer.
func (m *Manager) changeOwnResources(req *kmsg.IncrementalAlterConfigsRequest) Decision {
	switch metadata.OwnChange(req) {
	case metadata.ResourceTenant:
		return atomically(m.tenants().Change(req))
	case metadata.ResourcePolicy:
		records, err := m.policies.Change(m.image, &req.Resources[0], m.logger)
		return atomically(records, api.ErrorResponse(req, err))
	case metadata.ResourceRecovery:
		return m.changeRecovery(req)
	case metadata.ResourceMirror:
		return atomically(m.mirrors().Change(req))
	default:
		return m.incrementalAlterConfigs(ownRequest(), req)
	}
}

func (m *Manager) tenants() *tenants.Rules {
	return &tenants.Rules{
		Image: m.image, Now: m.now, Node: m.settings.Node, Logger: m.logger, IntN: m.random.IntN, NewID: m.newID,
		CheckDeletable: m.checkDeletable, CheckStoragePool: m.checkStoragePool,
	}
}

// AlterClientQuotas is Handle for quotas, whose host names must be looked up off the event loop. Resolved holds the valid ones.
func (m *Manager) AlterClientQuotas(req *kmsg.AlterClientQuotasRequest, resolved map[string]bool) Decision {
	return m.limitWrites(req, atomically(quotas.Alter(m.image, req, resolved, m.newGrants())))
}

// logged logs the number of a decision's records, if it has any.
func (m *Manager) logged(event string, d Decision) Decision {
	if len(d.Records) > 0 {
		m.logger.Info(event, "count", len(d.Records))
	}
	return d
}

func atomically(records []metarecord.Record, reply kmsg.Response) Decision {
	return Decision{Records: records, Atomic: true, Reply: reply}
}

func decided(records []metarecord.Record, reply kmsg.Response) Decision {
	return Decision{Records: records, Reply: reply}
}
