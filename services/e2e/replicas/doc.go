// Package replicas tests each way to make a replica with each kind of partition, on real processes under load.
package replicas
