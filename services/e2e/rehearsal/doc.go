// Package rehearsal runs Kafka Streams, Debezium, a queue and an archive on a cluster with the Helm chart's settings, while that cluster is
// scaled, damaged, upgraded, lost and restored. It judges the cluster by the applications' own results.
//
// It must never know how a cluster works inside. `make rehearsal` runs it, and docs/architecture/tests.md describes it.
package rehearsal
