// Package batchlimit bounds what one request of a client may append to the metadata log.
package batchlimit

import (
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// MaxRecords is how many records one request of a client may lead to.
const MaxRecords = 10_000

// MaxPartitions is how many partitions one request may create.
const MaxPartitions = 10_000

// Check refuses an operation that would lead to too many records.
func Check(records []metarecord.Record) error {
	if len(records) > MaxRecords {
		return errcode.PolicyViolation.Errorf("Unable to perform excessively large batch operation.")
	}
	return nil
}
