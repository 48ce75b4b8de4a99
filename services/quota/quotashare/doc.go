// Package quotashare divides the rate of a client quota among the connections that count against it.
//
// A Window does that within one process, as Kafka does. Across gateways, each has a Pace and reports its use to one Allocator, which
// grants the shares. An Allowance divides a capacity among tenants instead. The package must never know what is counted, nor choose a limit.
package quotashare
