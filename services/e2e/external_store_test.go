package e2e_test

import (
	"crypto/rand"
	"encoding/json"
	"maps"
	"os/exec"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/tiered"
	"chancery.example/chancery.git/services/testkit/wait"
)

// TestExternalStore relays and tiers records through a real store, with each client of S3; see docs/reference/testing.md.
func TestExternalStore(t *testing.T) {
	given := s3.External(t)
	if given == nil {
		t.Skip("run make test-minio, or set CHANCERY_TEST_STORE")
	}
	for _, client := range []string{"s3", "minio"} {
		t.Run(client, func(t *testing.T) {
			slots.Parallel(t)
			properties := map[string]string{
				"remote.log.storage.manager.class.name": client, "rsm.config.prefix": rand.Text(),
				"relay.min.object.bytes": "0", "relay.linger.ms": "20", "relay.timeout.ms": "4000",
				"log.initial.task.delay.ms": "0", "log.retention.check.interval.ms": "500",
			}
			maps.Copy(properties, tiered.Properties())
			for key, value := range given {
				properties["rsm.config."+key] = value
			}
			c := &relayCluster{t: t, Playground: testkit.StartPlayground(t, testkit.PlaygroundOptions{
				Zones: 3, Tiering: 3, Controllers: 1, Coordinators: 1, NoNodePorts: true, Properties: properties,
			})}
			const topic, records = "history", 3200
			tiered.CreateTopic(t, c.Bootstrap, topic, 1, 3, map[string]*string{"relay.enable": new("true")})
			tiered.Fill(t, c.ZoneBootstrap("a"), topic, 0, 0, records)
			if stored, resolved := c.offered("stored"), c.resolved(); stored < records<<10 || resolved < 2*stored {
				t.Errorf("%d bytes went into the store and nodes took %d from the relay; want all %d KiB, and twice that", stored, resolved, records)
			}
			tiered.AwaitOffset(t, c.Bootstrap, topic, 0, tiered.EarliestLocal, records)
			for _, zone := range zoneNames {
				tiered.ReadFrom(t, c.ZoneBootstrap(zone), topic, 0, 0, records)
			}
			tiered.CheckStore(t, c.Playground)

			if _, err := testkit.AdminOf(t, c.Bootstrap).DeleteTopic(t.Context(), topic); err != nil {
				t.Fatal(err)
			}
			wait.For(t, "the topic's objects to be deleted", func() bool { return c.remoteSegments() == 0 })
			tiered.CheckStore(t, c.Playground)
		})
	}
}

// remoteSegments counts the segments' objects that the store lists.
func (c *relayCluster) remoteSegments() (objects int) {
	c.t.Helper()
	var admins []string
	for _, p := range c.Processes() {
		if p.Service == "tiering" {
			admins = append(admins, p.Addresses["admin"])
		}
	}
	out, err := exec.CommandContext(c.t.Context(), testkit.Binary(c.t), "tiering", "fsck", "--json", "--admin", strings.Join(admins, ",")).Output()
	var reports []struct{ Objects *int }
	if err := json.Unmarshal(out, &reports); err != nil || len(reports) != len(admins) || reports[0].Objects == nil {
		c.t.Fatalf("got %q from fsck, want a report of each instance: %v", out, err)
	}
	for _, r := range reports {
		objects += *r.Objects
	}
	if err != nil {
		c.t.Logf("fsck: %v", err)
	}
	return objects
}
