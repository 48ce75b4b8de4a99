package e2e_test

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
)

// writeDataSince11 adds a topic that has been compacted in the store.
func writeDataSince11(t *testing.T, l storedListeners) {
	c := testkit.Connect(t, []string{l.operator})
	table := c.CreateTable("customers", 1, testkit.RemoteCompaction, []string{"delete.retention.ms=200"})
	c.Must(table.Commit("ann=1", "bob=2", "eve=3"))
	c.Must(table.Abort())
	c.Must(table.Commit("ann=4", "eve"))
	table.AwaitPurged()
}

func checkDataSince11(t *testing.T, l storedListeners) {
	c := testkit.Connect(t, []string{l.operator}, kgo.MetadataMinAge(testkit.QuickMetadata))
	c.AwaitTiered("customers")
	c.Produce("customers", kgo.KeyStringRecord("bob", "5"))
	new(testkit.Table).In(c, "customers").AwaitRound()
	// The table's own key, which counts the transactions, lies between.
	if got, want := c.ReadCommitted("customers"), []string{"4", "2", "5"}; !slices.Equal(got, want) {
		t.Errorf("customers has %q, want %q", got, want)
	}
}
