// Package rehearsal runs Kafka Streams, Debezium, a queue and an archive on a cluster with the Helm chart's settings, and on one from
// `chancery deploy`. Meanwhile the cluster is scaled, damaged, upgraded, failed over, lost and restored. The applications' own results judge it.
//
// It must never know how a cluster works inside. `make rehearsal` runs it, and docs/architecture/tests.md describes it.
package rehearsal
