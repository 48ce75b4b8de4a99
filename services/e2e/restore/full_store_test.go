package restore

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"os"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// Garage answers with a denial when a bucket has reached its quota.
func TestTheRunbookFreesAFullGarage(t *testing.T) {
	if os.Getenv("CHANCERY_TEST_STORE") != "garage" {
		t.Skip("run make test-stores")
	}
	slots.Parallel(t)
	b := bucketOf(t, s3.Garage{QuotaBytes: 4 << 20}.Start(t))
	s, _, all := b.single()
	s.create("clicks", 1, tiered...)
	write := func(records int) {
		for range records {
			value := make([]byte, 400_000)
			rand.Read(value)
			s.write("clicks", "k="+base64.StdEncoding.EncodeToString(value))
		}
	}
	write(3)
	s.awaitRemote("clicks")
	s.awaitPoint()
	kept := b.objects(".seg")
	if len(kept) == 0 {
		t.Fatal("the bucket has no segment")
	}
	write(16) // Once these have expired, points fit again, but the older ones keep the segments.
	wait.Until(t, "diagnose to quote the store, and to offer that it is full", func() error {
		if out, _ := s.try("diagnose"); !strings.Contains(out, "may be full") || !strings.Contains(out, "quota") {
			return errors.New(out)
		}
		return nil
	})

	s.run("configs", "set", "topic", "clicks", "retention.ms=1000", "local.retention.ms=1000", "--execute")
	wait.Until(t, "the runbook's steps to delete the segments", func() error {
		out, _ := s.try("tiering", "unblock", "--admin", all.Admin, "--discard-recovery-points", "--execute")
		if len(b.objects(kept[0].Key)) > 0 {
			return errors.New(out)
		}
		return nil
	})
	s.awaitPoint()
}
