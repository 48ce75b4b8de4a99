package metadata

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// This file stores which processes cannot reach each other although both run, as after a network failure. The controller learns that from
// the processes' probes, and avoids one end of each broken path: it gives that member no work. All others read the result from their
// images.

// The kinds of members that do not register as services.
const (
	// Storage is the kind of storage nodes.
	Storage ServiceKind = 4
	// Voter is the kind of controllers.
	Voter ServiceKind = 5
	// ObjectStore is the far end of a tiering instance's path to the store. Its id is 0.
	ObjectStore ServiceKind = 6
)

// Member is one end of a path.
type Member struct {
	Kind ServiceKind
	ID   int32
}

// StorageNode returns a storage node as a member.
func StorageNode(id int32) Member { return Member{Storage, id} }

// String names the member for people.
func (m Member) String() string {
	if m.Kind == ObjectStore {
		return m.Kind.String()
	}
	return fmt.Sprintf("%s %d", m.Kind, m.ID)
}

// Compare orders members by kind and id.
func (m Member) Compare(o Member) int {
	return cmp.Or(cmp.Compare(m.Kind, o.Kind), cmp.Compare(m.ID, o.ID))
}

// EpochOf returns the epoch of a member's registration, or false if it has none. That of a controller or the store is 0.
func EpochOf(image Reader, m Member) (int64, bool) {
	if m.Kind == Storage {
		if b := image.Broker(m.ID); b != nil {
			return b.Epoch, true
		}
	} else if s := image.Service(m.Kind, m.ID); s != nil {
		return s.Epoch, true
	}
	return 0, m.Kind == ObjectStore || m.Kind == Voter
}

// Path is the way from a member to one that it calls. The way back is another path.
type Path struct{ Caller, Callee Member }

// Compare orders paths by caller and callee.
func (p Path) Compare(o Path) int {
	return cmp.Or(p.Caller.Compare(o.Caller), p.Callee.Compare(o.Callee))
}

// PathState is how the controller rates a path.
type PathState int8

// The states of a path.
const (
	PathUp PathState = iota
	// PathDown means that both ends run, but the caller gets no answer.
	PathDown
	// PathOnProbation means that the path works again, but has not for long enough to be relied on.
	PathOnProbation
)

// Reachability has the paths that are not up, and the members that get no work because of them. In an image it is immutable.
type Reachability struct {
	States  map[Path]PathState
	Avoided map[Member]bool
}

// Sorted returns the paths that are not up.
func (r Reachability) Sorted() []Path { return slices.SortedFunc(maps.Keys(r.States), Path.Compare) }

// Replication returns the state of the path on which a follower fetches from a leader.
func (r Reachability) Replication(follower, leader int32) PathState {
	return r.States[Path{StorageNode(follower), StorageNode(leader)}]
}

// Reachability returns the paths that the controller knows to be broken.
func (i *Image) Reachability() Reachability { return i.reachability }

// Paths are stored as the configs of ResourceReachability, which releases that do not know them keep and ignore. Each entry names the
// epochs of its members, so it lapses when one of them restarts. One more entry names the controller epoch, and each controller
// renews it with its first record. So all entries lapse under a controller of such a release, which would never remove them.
const (
	controllerKey    = "controller epoch"
	pathKeyFormat    = "link %d:%d@%d %d:%d@%d"
	avoidedKeyFormat = "avoid %d:%d@%d"
)

var pathValues = map[PathState]string{PathDown: "down", PathOnProbation: "probation"}

// ReachabilityRecords returns the records that replace the paths of an image, for as long as a controller epoch lasts.
func ReachabilityRecords(image Reader, paths Reachability, controllerEpoch int32) (records []metarecord.Record) {
	epoch := func(m Member) int64 {
		e, _ := EpochOf(image, m)
		return e
	}
	wanted := map[string]string{}
	for p, state := range paths.States {
		from := p.Caller
		to := p.Callee
		wanted[fmt.Sprintf(pathKeyFormat, from.Kind, from.ID, epoch(from), to.Kind, to.ID, epoch(to))] = pathValues[state]
	}
	for m := range paths.Avoided {
		wanted[fmt.Sprintf(avoidedKeyFormat, m.Kind, m.ID, epoch(m))] = "true"
	}
	if len(wanted) > 0 {
		wanted[controllerKey] = fmt.Sprint(controllerEpoch)
	}
	stored := image.Config(ResourceReachability, "")
	for _, key := range slices.Sorted(maps.Keys(stored)) {
		if _, kept := wanted[key]; !kept {
			records = append(records, &metarecord.ConfigRecord{ResourceType: int8(ResourceReachability), Name: key})
		}
	}
	for _, key := range slices.Sorted(maps.Keys(wanted)) {
		if value := wanted[key]; value != stored[key] {
			records = append(records, &metarecord.ConfigRecord{ResourceType: int8(ResourceReachability), Name: key, Value: &value})
		}
	}
	return records
}

// parseReachability skips entries that it does not understand, and those about members that have restarted or gone.
func parseReachability(image *Image) Reachability {
	stored := image.Config(ResourceReachability, "")
	if stored[controllerKey] != fmt.Sprint(image.Epoch()) {
		return Reachability{}
	}
	current := func(m Member, epoch int64) bool {
		now, registered := EpochOf(image, m)
		return registered && now == epoch
	}
	paths := Reachability{States: map[Path]PathState{}, Avoided: map[Member]bool{}}
	for key, value := range stored {
		var from, to Member
		var fromEpoch, toEpoch int64
		if _, err := fmt.Sscanf(key, avoidedKeyFormat, &from.Kind, &from.ID, &fromEpoch); err == nil && current(from, fromEpoch) {
			paths.Avoided[from] = true
		}
		_, err := fmt.Sscanf(key, pathKeyFormat, &from.Kind, &from.ID, &fromEpoch, &to.Kind, &to.ID, &toEpoch)
		for state, text := range pathValues {
			if err == nil && value == text && current(from, fromEpoch) && current(to, toEpoch) {
				paths.States[Path{from, to}] = state
			}
		}
	}
	return paths
}

// HasStandIn reports whether each listener of a gateway is also offered by another one of its pool that passes a test.
func HasStandIn(image Reader, gateway *Service, serves func(*Service) bool) bool {
	return !slices.ContainsFunc(gateway.ClientEndpoints(), func(e Endpoint) bool {
		return !slices.ContainsFunc(image.Services(Gateway), func(other *Service) bool {
			return other.isFor(Client{Listener: e.Name, Pool: gateway.Pool}) && other.ID != gateway.ID && serves(other)
		})
	})
}

// IsReplaced reports whether a gateway is fenced or unregistered while others can take its clients.
func IsReplaced(image Reader, gatewayID int32) bool {
	if gateway := image.Service(Gateway, gatewayID); gateway != nil {
		return gateway.Fenced && HasStandIn(image, gateway, (*Service).TakesClients)
	}
	// Its pool has gone with its registration, so it may be any that has clients.
	isServed := func(pool nodepool.Name) bool {
		return slices.ContainsFunc(image.Services(Gateway), func(g *Service) bool { return g.Pool == pool && g.TakesClients() })
	}
	return isServed(nodepool.Default) && !slices.ContainsFunc(image.Tenants().All(), func(t *tenant.Tenant) bool { return !isServed(t.Pools.Gateway) })
}
