package mirror

import (
	"testing"

	"chancery.example/chancery.git/services/testkit/golden"
)

func TestStoredFormats(t *testing.T) {
	golden.JSON[Link]().Check(t, "link")
	golden.JSON[Topic]().Check(t, "topic")
	golden.JSON[Tenant]().Check(t, "tenant")
	golden.JSON[SourceTenant]().Check(t, "source-tenant")
	golden.JSON[Partition]().Check(t, "partition")
	golden.JSON[Partition]().Check(t, "partition-differs")
	golden.JSON[Outcome]().Check(t, "outcome")
}

func TestStoredNames(t *testing.T) {
	for want, got := range map[string]string{
		"link:":        LinkPrefix,
		"topic:":       TopicPrefix,
		"tenant:":      TenantPrefix,
		"value":        ValueKey,
		"partition.17": PartitionKey(17),
		"used-ids":     UsedIDsResource,
		"creating":     ACLCreating,
		"created":      ACLCreated,
		"adopted":      ACLAdopted,
		"failed-over":  string(FailedOver),
		"mirroring":    string(Mirroring),
		"paused":       string(Paused),
		"promoting":    string(Promoting),
		"sealed":       string(Sealed),
		"promoted":     string(Promoted),
		"fenced":       string(Fenced),
		"diverged":     string(Diverged),
		"recreated":    string(Recreated),
		"deleted":      string(Deleted),
		"overtaken":    string(Overtaken),
		"compacted":    string(Compacted),
		"unreadable":   string(Unreadable),
	} {
		if got != want {
			t.Errorf("got %q, want %q, which releases have stored", got, want)
		}
	}
}
