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
		return answer(l, req.(Q)), nil
	}
}

// table has the APIs that package api puts on controller listeners. Those without a handler here go to the active controller.
func table() map[kmsg.Key]route {
	routes := map[kmsg.Key]route{
		kmsg.SASLHandshake:                {answer: here((*Listener).outsideLogin)},
		kmsg.SASLAuthenticate:             {answer: here((*Listener).outsideLogin)},
		kmsg.DescribeUserSCRAMCredentials: {answer: here((*Listener).describeScramCredentials)},
		kmsg.DescribeDelegationToken:      {answer: here((*Listener).describeTokens)},
		kmsg.ApiVersions:                  {answer: here((*Listener).apiVersions)},
		kmsg.DescribeACLs:                 {answer: (*Listener).acls},
		kmsg.CreateACLs:                   {answer: (*Listener).acls, forwards: true},
		kmsg.DeleteACLs:                   {answer: (*Listener).acls, forwards: true},
		kmsg.DescribeConfigs:              {answer: here((*Listener).describeConfigs)},
		kmsg.Vote:                         {answer: here((*Listener).vote)},
		kmsg.BeginQuorumEpoch:             {answer: here((*Listener).beginQuorumEpoch)},
		kmsg.EndQuorumEpoch:               {answer: here((*Listener).endQuorumEpoch)},
		kmsg.FetchSnapshot:                {answer: here((*Listener).fetchSnapshot)},
		kmsg.DescribeCluster:              {answer: (*Listener).describeCluster},
	}
	for spec := range api.On(api.Controller) {
		r := routes[kmsg.Key(spec.Key)]
		r.Spec = spec
		routes[kmsg.Key(spec.Key)] = r
	}
	return routes
}
