package lifetime

// class is a group of actions, of which a seed picks a few.
type class int

const (
	// frame actions are part of every life.
	frame class = iota
	client
	operation
	fault
	// registry actions surround the faults and operations of a life that validates.
	registry
	// restore actions come at random moments of a life that keeps recovery points.
	restore
	// mistake actions are an operator's, and must cost no record that has a copy left.
	mistake
)

// action is one thing that can happen in a life. Its step names a topic and a number, which picks a replica, a zone or a variant.
// An action does nothing if it does not fit the moment, so any selection of a life's steps is a life too.
type action struct {
	name  string
	class class
	// needs is the trait that a life must have for the action to be picked, and gives is one that the action may bring about.
	needs, gives string
	// alone means that it does not work beside a standby.
	alone bool
	// overlaps marks a fault that also works while another one lasts.
	overlaps bool
	run      func(l *life, t *topic, n int)
}

// The traits of a life's clusters and topics.
const (
	spareNode = "spare-node"
	quorum    = "quorum"
	inTenant  = "tenant"
	acksOne   = "acks-one"
	// pooled lives have a node in another pool.
	pooled = "pooled"
	// joined lives run each gateway in the process of its zone's storage node. No seed draws this trait.
	joined = "joined"
	// secure lives have TLS, logins and ACLs.
	secure = "secure"
	// The pipeline's group may use the consumer protocol, and it may trim its input.
	consumerProtocol = "consumer-protocol"
	trimming         = "trimming"
	// validated lives have a schema registry, and their topics decode each value.
	validated = "validated"
	// recoverable lives keep recovery points.
	recoverable = "recoverable"
	// mirrored lives have a standby. Its link may begin at the end, be an archive, or leave the number of replicas to the cluster.
	mirrored        = "mirrored"
	fromEnd         = "from-end"
	archive         = "archive"
	defaultReplicas = "default-replicas"

	compacted  = "compacted"
	tiered     = "tiered"
	remoteOnly = "remote-only"
	relayed    = "relayed"
	oneReplica = "one-replica"
	expiring   = "expiring"
	sizeBound  = "size-bound"
)

// actions is the table of everything that a life is made of. A new feature adds a row.
func actions() []action {
	return []action{
		{name: "write", class: frame, run: (*life).write},
		{name: "age", class: frame, run: (*life).age},

		{name: "write-old", class: client, run: (*life).writeOld},
		{name: "tombstones", class: client, run: (*life).writeTombstones},
		{name: "commit", class: client, run: (*life).commit},
		{name: "abort", class: client, run: (*life).abort},
		{name: "long-transaction", class: client, run: (*life).longTransaction},
		{name: "classic-group", class: client, run: reading(classicGroup)},
		{name: "consumer-group", class: client, run: reading(consumerGroup)},
		{name: "queue", class: client, run: reading(queue)},

		{name: "switch-compaction", class: operation, gives: compacted, run: (*life).switchCompaction},
		{name: "switch-retention", class: operation, gives: expiring, run: (*life).switchRetention},
		{name: "switch-size-bound", class: operation, gives: sizeBound, run: (*life).switchSizeBound},
		{name: "switch-tiering", class: operation, needs: tiered, run: (*life).switchTiering},
		{name: "switch-harmless", class: operation, gives: relayed, run: (*life).switchHarmless},
		{name: "trim", class: operation, run: (*life).trim},
		{name: "add-partition", class: operation, run: (*life).addPartition},
		{name: "recreate", class: operation, run: (*life).recreate},
		{name: "elect", class: operation, run: (*life).elect},
		{name: "reassign", class: operation, needs: spareNode, run: (*life).reassign},
		{name: "drain", class: operation, needs: spareNode, run: (*life).drain},
		{name: "replace-node", class: operation, run: (*life).replaceNode},
		{name: "sweep", class: operation, needs: tiered, run: (*life).sweep},
		{name: "drill", class: operation, needs: tiered, alone: true, run: (*life).drill},
		{name: "misuse-internal", class: operation, run: (*life).misuseInternal},
		{name: "promote", class: operation, needs: mirrored, run: (*life).promote},
		{name: "failover", class: operation, needs: mirrored, run: (*life).failover},

		{name: "stop-node", class: fault, run: absence((*site).stopNode)},
		{name: "kill-node", class: fault, run: absence((*site).killNode)},
		{name: "pause-node", class: fault, run: absence((*site).pauseNode)},
		{name: "fail-disk", class: fault, run: absence((*site).failDisk)},
		{name: "lose-disk", class: fault, run: (*life).loseDisk},
		{name: "damage-segment", class: fault, run: (*life).damageSegment},
		{name: "damage-index", class: fault, run: damaging(".index", ".timeindex", ".txnindex")},
		{name: "damage-snapshot", class: fault, run: damaging(".snapshot")},
		{name: "damage-checkpoint", class: fault, run: damaging("leader-epoch-checkpoint", topicIDFile, "-offset-checkpoint")},
		{name: "two-nodes-away", class: fault, overlaps: true, run: (*life).twoNodesAway},
		{name: "crash-service", class: fault, overlaps: true, run: (*life).crashService},
		{name: "outage", class: fault, overlaps: true, run: (*life).outage},
		{name: "tiering-away", class: fault, needs: tiered, overlaps: true, run: (*life).tieringAway},
		{name: "store-away", class: fault, needs: tiered, overlaps: true, run: (*life).storeAway}, // unmounted, or full
		{name: "lose-object", class: fault, needs: tiered, alone: true, run: (*life).loseObject},
		{name: "cut-link", class: fault, needs: mirrored, overlaps: true, run: (*life).cutLink},

		{name: "register", class: registry, needs: validated, run: (*life).register},
		{name: "purge-subject", class: registry, needs: validated, run: (*life).purgeSubject},
		{name: "write-invalid", class: registry, needs: validated, run: (*life).writeInvalid},

		{name: "restore-cluster", class: restore, needs: recoverable, run: (*life).restoreCluster},
		{name: "restore-topic", class: restore, needs: recoverable, run: (*life).restoreTopic},
		{name: "restore-copy", class: restore, needs: recoverable, run: (*life).restoreCopy},

		{name: "example-files", class: mistake, run: (*life).exampleFiles},
		{name: "wrong-clock", class: mistake, run: (*life).wrongClock},
		{name: "refused-requests", class: mistake, run: (*life).refusedRequests},
		{name: "trim-history", class: mistake, needs: recoverable, run: (*life).trimHistory},
		{name: "delete-index-objects", class: mistake, run: (*life).deleteIndexObjects},
		{name: "vanish-objects", class: mistake, run: (*life).vanishObjects},
		{name: "old-bucket", class: mistake, run: (*life).oldBucket},
		{name: "lose-other-objects", class: mistake, run: (*life).loseOtherObjects},
		{name: "lose-last-disk", class: mistake, run: (*life).loseLastDisk},
	}
}

// exclusion is a combination of traits and actions with a known fault. No seed picks all of them.
type exclusion struct {
	fault string
	of    []string
}

func exclusions() []exclusion { return nil }
