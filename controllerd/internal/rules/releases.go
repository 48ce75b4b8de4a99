package rules

import (
	"slices"

	"chancery.example/chancery.git/services/cluster/clustersettings"
	"chancery.example/chancery.git/services/cluster/metadata"
)

// This file keeps storage nodes out whose release is too old. Only a node's own calls are judged: a stopped cluster keeps its old
// registrations, and those count for nothing once their nodes have started again.

// checkRelease judges a node by its endpoints, because it registers no version. From release 1.1 on, every node announces a pool.
// A broker of Kafka's kind has no endpoint for gRPC, and passes.
func checkRelease(id int32, endpoints []metadata.Endpoint) error {
	servesGRPC := slices.ContainsFunc(endpoints, func(e metadata.Endpoint) bool { return e.Name == metadata.GRPCEndpoint })
	if _, announced := metadata.AnnouncedPool(endpoints); announced || !servesGRPC {
		return nil
	}
	return clustersettings.CheckMember(metadata.StorageNode(id).String(), clustersettings.TooOld)
}

// keepsFenced reports whether a node that an earlier controller has admitted is too old to serve. The reason goes to the log, because
// a heartbeat's response has no message.
func (m *Manager) keepsFenced(b *metadata.Broker) bool {
	err := checkRelease(b.ID, b.Endpoints)
	if err != nil && !b.Fenced {
		m.logger.Warn("fencing a storage node of an older release", "node", b.ID, "error", err)
	}
	return err != nil
}
