package report

// SharedAddresses lists the listeners on which storage nodes have no address of their own. It needs Describe on the cluster, and is
// refused to tenants.
const SharedAddresses Kind[Query, SharedAddress] = "shared-addresses"

// SharedAddress is one gateway's view of a listener whose own address stands for storage nodes.
type SharedAddress struct {
	Gateway  int32  `json:"gateway"`
	Listener string `json:"listener"`
	// Nodes are the live storage nodes that have no address of their own.
	Nodes []int32 `json:"nodes"`
	// WantsOwn means that the gateway's settings are meant to give them one.
	WantsOwn bool `json:"wants_own"`
	// Clients are some of the connected clients that see the cluster differently because of it.
	Clients []AffectedClient `json:"clients,omitempty"`
}

// AffectedClient is a client that would be better served by an address for each node.
type AffectedClient struct {
	Identity
	Effect AddressEffect `json:"effect"`
}

// AddressEffect is what a client gets because storage nodes share an address.
type AddressEffect string

// The effects.
const (
	// FewerBrokers means that one broker stands in for others as leader.
	FewerBrokers AddressEffect = "fewer-brokers"
	// MergedAnswers means that each broker lists the groups, transactions or log directories of several.
	MergedAnswers AddressEffect = "merged-answers"
)
