package rules

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/controllerd/internal/mutationquota"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// ownChanges decide on our own resources. The balancer's changes are planned first, off the event loop, and come as ChangeBalancer.
var ownChanges = map[metadata.ResourceType]func(*Manager, *kmsg.IncrementalAlterConfigsRequest) Decision{
	metadata.ResourceTenant:   (*Manager).changeTenant,
	metadata.ResourcePolicy:   (*Manager).changePolicy,
	metadata.ResourceRecovery: (*Manager).changeRecovery,
	metadata.ResourceMirror:   func(m *Manager, r *kmsg.IncrementalAlterConfigsRequest) Decision { return m.mirrors().changeMirrors(r) },
}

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
		change := ownChanges[metadata.OwnChange(r)]
		if change != nil && from.isOwn {
			return change(m, r), true
		}
		return m.incrementalAlterConfigs(from, r), true
	case *kmsg.AlterConfigsRequest:
		return m.alterConfigs(from, r), true
	case *kmsg.CreateACLsRequest:
		return m.CreateACLs(r), true
	case *kmsg.DeleteACLsRequest:
		return m.DeleteACLs(r, from.tenant), true
	case *kmsg.ElectLeadersRequest:
		return m.ElectLeaders(r), true
	case *kmsg.AlterPartitionAssignmentsRequest:
		return m.alterPartitionReassignments(from, r), true
	case *kmsg.ListPartitionReassignmentsRequest:
		return m.ListPartitionReassignments(r, from.tenant), true
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		return m.AlterUserScramCredentials(r), true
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

func decided(records []metarecord.Record, reply kmsg.Response) Decision {
	return Decision{Records: records, Reply: reply}
}
