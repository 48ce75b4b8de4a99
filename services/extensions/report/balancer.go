package report

import "chancery.example/chancery.git/services/extensions/balance"

// Balancer has one row. It needs Describe on the cluster, and is refused to tenants. With Preview it shows what a change would lead
// to. Limit applies to the planned moves: 0 means DefaultMoves, and no more than MaxMoves are listed.
const Balancer Kind[BalancerQuery, balance.Status] = "balancer"

// The bounds on the planned moves in a report.
const (
	DefaultMoves = 100
	MaxMoves     = 10_000
)
