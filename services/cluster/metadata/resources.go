package metadata

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/recovery"
	"chancery.example/chancery.git/services/extensions/topicpolicy"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// ResourceType is the kind of thing that a config belongs to.
type ResourceType int8

// Kafka's resource types, and our own, which releases that do not know them keep and ignore. Each of our own has one
// codec, and no other code reads or writes its configs: docs/architecture/encodings.md lists them.
const (
	ResourceTopic         ResourceType = 2
	ResourceBroker        ResourceType = 4
	ResourceBrokerLogger  ResourceType = 8
	ResourceClientMetrics ResourceType = 16
	ResourceGroup         ResourceType = 32

	ResourceTenant       ResourceType = tenant.ResourceType
	ResourcePolicy       ResourceType = topicpolicy.ResourceType
	ResourceBill         ResourceType = 126
	ResourceBalancer     ResourceType = balance.ResourceType
	ResourceMirror       ResourceType = mirror.ResourceType
	ResourceRecovery     ResourceType = recovery.ResourceType
	ResourceShares       ResourceType = 104
	ResourceReachability ResourceType = 120
	ResourceDefaultMarks ResourceType = 103
	ResourcePast         ResourceType = 112
	ResourceNotices      ResourceType = 111
	ResourceRemovals     ResourceType = 110
	ResourceSettings     ResourceType = 113
	ResourceAddresses    ResourceType = 108
)

// OwnResource says how one of our own resource types is treated.
type OwnResource struct {
	// maxPerRequest is how many resources one IncrementalAlterConfigs may name. With 0, only the controller changes them.
	maxPerRequest int
	// listed means that an image keeps the resources' names.
	listed bool
	// Prefixed means that tenants may ask for changes, under names that get their prefix.
	Prefixed bool
	// Frequent means that it changes all the time, and that groups are not told.
	Frequent bool
	// NotRestored means that a restore from a backup leaves it out.
	NotRestored bool
}

var ownResources = map[ResourceType]OwnResource{
	ResourceTenant:       {maxPerRequest: 1},                               // a tenant's definition
	ResourcePolicy:       {maxPerRequest: 1},                               // rules for topics
	ResourceShares:       {listed: true},                                   // the topics that are shared with a tenant
	ResourceBill:         {listed: true, Frequent: true},                   // one day of the tenants' bill
	ResourceBalancer:     {maxPerRequest: 1, listed: true, Frequent: true}, // marks on nodes, topics and moves
	ResourceMirror:       {maxPerRequest: math.MaxInt, Prefixed: true},     // links to other clusters, and the states of mirrors
	ResourceRecovery:     {maxPerRequest: 1, Prefixed: true},               // purges, and restores of the cluster
	ResourceReachability: {},                                               // broken paths between members
	ResourceDefaultMarks: {},                                               // which of a topic's configs are defaults, by its id
	ResourcePast:         {},                                               // deletions, revocations, resumptions and the last restore
	ResourceNotices:      {},                                               // leaders that are about to be replaced
	ResourceRemovals:     {NotRestored: true},                              // replicas that a node has yet to delete
	ResourceSettings:     {},                                               // the cluster's settings, and the files that they come from
	ResourceAddresses:    {Frequent: true},                                 // the ports of nodes, and the addresses that have gone
}

// record sets one config of a resource of this type, or removes it for a nil value.
func (t ResourceType) record(resource, key string, value *string) *metarecord.ConfigRecord {
	return &metarecord.ConfigRecord{ResourceType: int8(t), ResourceName: resource, Name: key, Value: value}
}

// ResourceOf returns the resource that a record changes.
func ResourceOf(r *metarecord.ConfigRecord) ConfigResource {
	return ConfigResource{ResourceType(r.ResourceType), r.ResourceName}
}

// Own returns the type's row, which is zero for Kafka's types and for unknown ones.
func (t ResourceType) Own() OwnResource { return ownResources[t] }

// OwnChange returns the type of our own that a request asks to change, or 0 for any other request.
func OwnChange(req *kmsg.IncrementalAlterConfigsRequest) ResourceType {
	var kind ResourceType
	for _, r := range req.Resources {
		kind = ResourceType(r.ResourceType)
		if r.ResourceType != req.Resources[0].ResourceType || len(req.Resources) > kind.Own().maxPerRequest {
			return 0
		}
	}
	return kind
}
