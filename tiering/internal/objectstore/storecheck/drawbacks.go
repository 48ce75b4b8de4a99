package storecheck

import (
	"context"
	"slices"
	"strings"

	"chancery.example/chancery.git/tiering/internal/objectstore/blob"
	"chancery.example/chancery.git/tiering/internal/objectstore/segmentstore"
	"chancery.example/chancery.git/tiering/internal/objectstore/stores"
)

// Drawbacks are a bucket's settings that do not suit compaction, which keeps reading and replacing objects.
type Drawbacks struct {
	// ColdClass is the one that segments get, at once or by a rule. LockDays is the default retention of Object Lock.
	ColdClass string
	LockDays  int
}

// ReadDrawbacks makes two requests, and writes nothing. It leaves out what it may not read.
func ReadDrawbacks(ctx context.Context, manager *segmentstore.Manager, config *stores.Config) Drawbacks {
	c := &checker{Options: Options{Config: *config}, manager: manager}
	rules, _ := read(ctx, c, "lifecycle", "", blob.Ruled.Lifecycle)
	lock, _ := read(ctx, c, "object lock", "", blob.Ruled.ObjectLock)
	return Drawbacks{ColdClass: c.coldClass(rules), LockDays: lock.Days}
}

func (c *checker) coldClass(rules []blob.Rule) string {
	classes := []string{strings.ToUpper(c.Config.S3.StorageClass)}
	for _, r := range rules {
		if slices.ContainsFunc(c.foldersOf(r), func(f folder) bool { return f.name == "v1" }) {
			classes = append(classes, r.Classes...)
		}
	}
	if i := slices.IndexFunc(classes, blob.IsColdClass); i >= 0 {
		return classes[i]
	}
	return ""
}
