package rules

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
)

// This file keeps storage nodes out whose release is too old. They register no version. Up to 0.8 they lack an endpoint, and in 0.9
// the Setup of their declaration. Only a node's own calls are judged: a stopped cluster keeps its old registrations and declarations,
// and those count for nothing once their nodes have started again.

// checkListeners spares a broker of Kafka's kind, which has no endpoint for gRPC.
func checkListeners(req *kmsg.BrokerRegistrationRequest) error {
	has := func(name string) bool {
		return slices.ContainsFunc(req.Listeners, func(l kmsg.BrokerRegistrationRequestListener) bool { return l.Name == name })
	}
	if has(metadata.GRPCEndpoint) && !has(string(metadata.SharesTopics)) {
		return clustersettings.CheckMember(metadata.StorageNode(req.BrokerID).String(), clustersettings.BeforeSetups)
	}
	return nil
}

// checkRelease judges a registered node, which an earlier controller may have admitted.
func (m *Manager) checkRelease(b *metadata.Broker) error {
	node := metadata.StorageNode(b.ID)
	version := clustersettings.DeclaredVersion(m.image, node, b.IncarnationID)
	servesGRPC := slices.ContainsFunc(b.Endpoints, func(e metadata.Endpoint) bool { return e.Name == metadata.GRPCEndpoint })
	if servesGRPC && !b.Supports(metadata.SharesTopics) {
		version = clustersettings.BeforeSetups
	}
	return clustersettings.CheckMemberOf(m.image, node.String(), version)
}

// keepsFenced reports whether a node is too old to serve. The reason goes to the log, because a heartbeat's response has no message.
func (m *Manager) keepsFenced(b *metadata.Broker) bool {
	err := m.checkRelease(b)
	if err != nil && !b.Fenced {
		m.logger.Warn("fencing a storage node of an older release", "node", b.ID, "error", err)
	}
	return err != nil
}
