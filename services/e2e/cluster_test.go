package e2e_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"chancery.example/chancery.git/services/e2e/clients"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// clusterShape is what a test that runs against any cluster needs to know of it.
type clusterShape struct {
	bootstrap []string
	// replicas is the replication factor that the cluster can bear.
	replicas int16
}

// onEachShape runs a test against everything in one process and against a playground with the addresses of the Helm chart, or
// against the one cluster that the environment names.
func onEachShape(t *testing.T, test func(*testing.T, clusterShape)) {
	if given := os.Getenv("CHANCERY_E2E_BOOTSTRAP"); given != "" {
		t.Run("given", func(t *testing.T) { test(t, clusterShape{bootstrap: strings.Split(given, ","), replicas: 1}) })
		return
	}
	t.Run("all", func(t *testing.T) {
		a := testkit.StartAll(t, testkit.AllOptions{})
		test(t, clusterShape{bootstrap: []string{a.Bootstrap}, replicas: 1})
	})
	t.Run("playground", func(t *testing.T) {
		p := testkit.StartPlayground(t, testkit.PlaygroundOptions{NoNodePorts: true})
		test(t, clusterShape{bootstrap: p.Bootstrap, replicas: 3})
	})
}

// endOffsets is the number of records that fit between start and end of each topic's partitions.
func endOffsets(ctx context.Context, t *testing.T, adm *kadm.Client, topics ...string) map[clients.Partition]int64 {
	t.Helper()
	listed, err := adm.ListEndOffsets(ctx, topics...)
	if err == nil {
		err = listed.Error()
	}
	if err != nil {
		t.Fatalf("list offsets: %v", err)
	}
	ends := map[clients.Partition]int64{}
	listed.Each(func(o kadm.ListedOffset) { ends[clients.Partition{Topic: o.Topic, Index: o.Partition}] = o.Offset })
	return ends
}

// awaitMembers waits until a group is stable and n members have partitions.
func awaitMembers(ctx context.Context, t *testing.T, adm *kadm.Client, group string, n int) {
	t.Helper()
	wait.Within(ctx, t, fmt.Sprintf("%d members of %s", n, group), func() (bool, error) {
		described, err := adm.DescribeGroups(ctx, group)
		if err != nil {
			return false, err
		}
		g := described[group]
		if g.Err != nil || g.State != "Stable" {
			return false, g.Err
		}
		assigned := 0
		for _, m := range g.Members {
			if c, ok := m.Assigned.AsConsumer(); ok && len(c.Topics) > 0 {
				assigned++
			}
		}
		return assigned == n, nil
	})
}
