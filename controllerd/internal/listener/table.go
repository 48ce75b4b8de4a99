package listener

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/api"
)

// route is an API with its handler.
type route struct {
	*api.Spec
	// answer returns the response of this controller; nil for what the active one answers.
	answer func(l *Listener, c client, req kmsg.Request) (kmsg.Response, error)
	// forwards means that answer only screens requests, and returns nil for those that go on to the active controller.
	forwards bool
}

// here adapts a handler of one request type.
func here[Q kmsg.Request](answer func(l *Listener, req Q) kmsg.Response) func(*Listener, client, kmsg.Request) (kmsg.Response, error) {
	return func(l *Listener, _ client, req kmsg.Request) (kmsg.Response, error) {
		q, ok := req.(Q)
		if !ok {
			return nil, errMalformed
		}
		return answer(l, q), nil
	}
}

// table lists the APIs that a controller serves and advertises. Names and versions come from package api.
func table() map[kmsg.Key]route {
	return map[kmsg.Key]route{
		kmsg.SASLHandshake:                {answer: here((*Listener).outsideLogin)},
		kmsg.SASLAuthenticate:             {answer: here((*Listener).outsideLogin)},
		kmsg.AlterUserSCRAMCredentials:    {},
		kmsg.DescribeUserSCRAMCredentials: {answer: here((*Listener).describeScramCredentials)},
		kmsg.CreateDelegationToken:        {},
		kmsg.RenewDelegationToken:         {},
		kmsg.ExpireDelegationToken:        {},
		kmsg.DescribeDelegationToken:      {answer: here((*Listener).describeTokens)},
		kmsg.ApiVersions:                  {answer: here((*Listener).apiVersions)},
		kmsg.CreateTopics:                 {},
		kmsg.DeleteTopics:                 {},
		kmsg.DescribeACLs:                 {answer: (*Listener).acls},
		kmsg.CreateACLs:                   {answer: (*Listener).acls, forwards: true},
		kmsg.DeleteACLs:                   {answer: (*Listener).acls, forwards: true},
		kmsg.DescribeConfigs:              {answer: here((*Listener).describeConfigs)},
		kmsg.AlterConfigs:                 {},
		kmsg.CreatePartitions:             {},
		kmsg.ElectLeaders:                 {},
		kmsg.IncrementalAlterConfigs:      {},
		kmsg.AlterPartitionAssignments:    {},
		kmsg.ListPartitionReassignments:   {},
		kmsg.AlterClientQuotas:            {},
		kmsg.Vote:                         {answer: here((*Listener).vote)},
		kmsg.BeginQuorumEpoch:             {answer: here((*Listener).beginQuorumEpoch)},
		kmsg.EndQuorumEpoch:               {answer: here((*Listener).endQuorumEpoch)},
		kmsg.DescribeQuorum:               {},
		kmsg.AlterPartition:               {},
		kmsg.UpdateFeatures:               {},
		kmsg.Envelope:                     {},
		kmsg.FetchSnapshot:                {answer: here((*Listener).fetchSnapshot)},
		kmsg.DescribeCluster:              {answer: (*Listener).describeCluster},
		kmsg.BrokerRegistration:           {},
		kmsg.BrokerHeartbeat:              {},
		kmsg.UnregisterBroker:             {},
		kmsg.AllocateProducerIDs:          {},
		kmsg.ControllerRegistration:       {},
		kmsg.AssignReplicasToDirs:         {},
		kmsg.AddRaftVoter:                 {},
		kmsg.RemoveRaftVoter:              {},
		kmsg.UpdateRaftVoter:              {},
		kmsg.UnregisterController:         {},
	}
}
