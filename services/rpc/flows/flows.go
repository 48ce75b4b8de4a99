// Package flows spreads the records between two processes over several connections. One connection carries only what one core can
// encrypt, and clouds limit each TCP flow.
//
// There is one rule. While few bytes are on their way, they share one connection, which takes the fewest messages. Beyond
// that, each piece of work goes to the bulk connection that has the least, and small requests keep the shared one for themselves.
// The piece is a call if calls are independent (loads.go), and a partition if its records must stay in order (homes.go).
//
// The package only chooses. Its callers must keep the order of what they move.
package flows

import (
	"cmp"
	"runtime"
	"slices"

	"chancery.example/chancery.git/services/kafka/configdef"
)

// defaultBusyBytes are about what a flow of 5 Gbit/s has on its way within a zone.
const defaultBusyBytes = 256 << 10

// Rule has the settings of a process. The zero value has the defaults.
type Rule struct {
	// Connections is grpc.bulk.connections, and BusyBytes is grpc.bulk.threshold.bytes.
	Connections, BusyBytes int
}

// RuleOf reads the settings.
func RuleOf(node *configdef.Node) Rule {
	return Rule{configdef.GRPCBulkConnections.Of(node), configdef.GRPCBulkThresholdBytes.Of(node)}
}

// Count returns the number of bulk connections.
func (r Rule) Count() int {
	if r.Connections > 0 {
		return r.Connections
	}
	return min(max(runtime.GOMAXPROCS(0)/4, 2), 8)
}

// Busy reports whether so many bytes on their way are too many for one connection.
func (r Rule) Busy(bytes int) bool { return bytes >= cmp.Or(r.BusyBytes, defaultBusyBytes) }

// Stays reports whether a request keeps to the shared connection under load. A tiny one does, unless that is busy itself, and the bulk
// connection has the shorter queue.
func (r Rule) Stays(bytes, sharedBytes, bulkBytes int) bool {
	const tinyBytes = 4 << 10
	return bytes <= tinyBytes && (!r.Busy(sharedBytes) || sharedBytes <= bulkBytes)
}

// least returns the index of the first among the smallest.
func least(bytes []int) int { return slices.Index(bytes, slices.Min(bytes)) }

func sum(bytes []int) (total int) {
	for _, n := range bytes {
		total += n
	}
	return total
}
