package clustersettings

import (
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// A cluster of one process has the same rules as any other. Its controller knows the only file, so it need not wait for declarations.

const (
	// wholeKey is the key of that file among the declarations.
	wholeKey  = "all"
	wholeName = "chancery all"
)

func whole(f File) processes { return processes{{File: &f, isWhole: true}} }

// DecideAlone is Decide for a controller in whose process all services run.
func (c *Cluster) DecideAlone(own *configdef.Node, at Moment) ([]metarecord.Record, []Change) {
	f := linesOf(own)
	f.Compared[superUsers] = comparedValue(own, superUsers, "")
	f.OpenListeners = openListeners(own)
	c.processes = whole(f)
	at.Steady = true
	records, changes := c.decide(at)
	if text := encode(uuid.Zero, f); text != c.stored(filesResource)[wholeKey] {
		records = append(records, record(filesResource, wholeKey, &text))
	}
	return append(records, c.forgetSeparateServices()...), changes
}

// forgetSeparateServices removes what a restore may have brought along, and one process would not keep up to date.
func (c *Cluster) forgetSeparateServices() (records []metarecord.Record) {
	state := c.stored(stateResource)
	if _, ok := state[pointKeyKey]; ok {
		records = append(records, record(stateResource, pointKeyKey, nil))
	}
	_, hasUsers := state[superUsers]
	_, knowsListeners := state[openListenersKey]
	if hasUsers && !knowsListeners && !c.processes[0].hasAuthorizer() { // They could include User:ANONYMOUS, for unknown listeners.
		records = append(records, record(stateResource, superUsers, nil))
	}
	return append(records, removals(formerKeysResource, c.stored(formerKeysResource))...)
}
