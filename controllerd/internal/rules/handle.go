package rules

import (
	"github.com/twmb/franz-go/pkg/kmsg"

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

// Handle decides on a request in Kafka's format. Trusted says that a service of the cluster asks. False means that
// controllers do not answer such requests.
func (m *Manager) Handle(req kmsg.Request, principal string, trusted bool) (Decision, bool) {
	d, known := m.decide(req, principal, trusted)
	return m.limitWrites(req, d), known
}

func (m *Manager) decide(req kmsg.Request, principal string, trusted bool) (Decision, bool) {
	// A client always has a principal.
	m.asker = tenant.PrefixOfPrincipal(principal)
	m.ownRequest = trusted && principal == ""
	switch r := req.(type) {
	case *kmsg.CreateTopicsRequest:
		return m.CreateTopics(r), true
	case *kmsg.DeleteTopicsRequest:
		return m.DeleteTopics(r), true
	case *kmsg.CreatePartitionsRequest:
		return m.CreatePartitions(r), true
	case *kmsg.IncrementalAlterConfigsRequest:
		change := ownChanges[metadata.OwnChange(r)]
		if change != nil && m.ownRequest {
			return change(m, r), true
		}
		return m.IncrementalAlterConfigs(r), true
	case *kmsg.AlterConfigsRequest:
		return m.AlterConfigs(r), true
	case *kmsg.CreateACLsRequest:
		return m.CreateACLs(r), true
	case *kmsg.DeleteACLsRequest:
		return m.DeleteACLs(r, tenant.PrefixOfPrincipal(principal)), true
	case *kmsg.ElectLeadersRequest:
		return m.ElectLeaders(r), true
	case *kmsg.AlterPartitionAssignmentsRequest:
		return m.AlterPartitionReassignments(r), true
	case *kmsg.ListPartitionReassignmentsRequest:
		return m.ListPartitionReassignments(r, tenant.PrefixOfPrincipal(principal)), true
	case *kmsg.AlterUserSCRAMCredentialsRequest:
		return m.AlterUserScramCredentials(r), true
	case *kmsg.CreateDelegationTokenRequest:
		return decided(m.tokens.Create(r, principal, m.now, m.newID(), m.newGrants())), true
	case *kmsg.RenewDelegationTokenRequest:
		return decided(m.tokens.Renew(r, principal, m.now)), true
	case *kmsg.ExpireDelegationTokenRequest:
		return decided(m.tokens.Expire(r, principal, m.now)), true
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
		return m.AllocateProducerIDs(r, trusted), true
	case *kmsg.ControllerRegistrationRequest:
		return m.RegisterController(r, trusted), true
	}
	return Decision{}, false
}

func decided(records []metarecord.Record, reply kmsg.Response) Decision {
	return Decision{Records: records, Reply: reply}
}
