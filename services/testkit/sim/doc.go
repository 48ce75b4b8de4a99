// Package sim simulates a cluster in one goroutine: storage nodes and controllers with the product's own rules and logs, on a network,
// disks and clocks that fail, all from one seed.
//
// It owns the world and what must hold in it. After every event:
//
//   - a record that was acknowledged with acks=all survives while one member of the ISR or the ELR that has not lost its disk lives;
//   - if nodes return with logs that end below their high watermarks, a committed record survives while one disk has it;
//   - an epoch has one leader;
//   - logs are equal below the high watermark, and nobody shows a reader what is not committed;
//   - a consumer never goes back, and never sees two records at one offset;
//   - no batch is in a log twice, and an idempotent producer's batches are there in their order and without gaps;
//   - the scrubber finds damage only where a bit has flipped, and a disk's trouble moves a leader at most away and back;
//   - a mirror has its source's records at their offsets, ends at one offset whoever is asked, and leaves no transaction open.
//
// In the end all faults are healed, and everything must converge: leaders, full ISRs, equal logs, and producers and
// consumers that have done their work. With the balancer, every partition must also have its replicas and racks on the nodes that
// are left, and no mark may remain.
//
// It must never decide anything that the product decides. Where the product's shells are too concurrent to be deterministic (fetchers,
// heartbeats, the controller's loop), the simulator models them, and the rules behind them are the real ones. A seed always leads to
// the same run, whatever machine it is on.
package sim
