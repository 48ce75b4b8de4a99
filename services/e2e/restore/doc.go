// Package restore tests recovery points on real processes: clusters and topics that come back from the bucket.
package restore
