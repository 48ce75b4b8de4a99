// Package storaged is the storage node: it holds replicas of partitions in log directories, leads some of them and follows
// the others, and answers the data path (services/cluster/storage.Node).
//
// It owns the log directories, the node's registration with the controller, and everything that Kafka's broker keeps per
// partition. It must never talk to clients: requests reach it through gateways, coordinators and its own peers.
package storaged
