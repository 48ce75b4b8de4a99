package e2e_test

import (
	"slices"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/tiered"
)

// Every call between services is gRPC that an HTTP/2 proxy can carry, and a stream that the proxy loses is replaced.
func TestThroughAnHTTP2Proxy(t *testing.T) {
	slots.Parallel(t)
	properties := tiered.Properties()
	properties["rsm.config.dir.path"] = t.TempDir()
	properties["remote.log.storage.manager.class.name"] = "dir"
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{Controllers: 1, Gateways: 1, Coordinators: 1, Tiering: 1, Properties: properties})
	mesh := testkit.StartMesh(t, p)

	tiered.CreateTopic(t, p.Bootstrap, "history", 1, 3, nil)
	tiered.Fill(t, p.Bootstrap, "history", 0, 0, 2500)
	tiered.AwaitOffset(t, p.Bootstrap, "history", 0, tiered.EarliestLocal, 1)
	tiered.ReadFrom(t, p.Bootstrap, "history", 0, 0, 2500)
	l := startLoad(t, p, "meshed")

	multiplexed := []string{"/chancery.storage.v1.Storage/Append", "/chancery.storage.v1.Storage/Fetch", "/chancery.transport.v1.Calls/Carry"}
	for _, method := range append(multiplexed, "/chancery.tiering.v1.Tiering/Read", "/chancery.storage.v1.Storage/ReadSegment", "/chancery.controller.v1.Controller/FollowMetadata") {
		if got := mesh.Methods(); !slices.Contains(got, method) {
			t.Errorf("the proxies carried %v, want %s too", got, method)
		}
	}
	for _, method := range multiplexed {
		mesh.Silence(method)
	}
	l.awaitProgress("the proxies lost all streams of records and calls")
	l.finish(p.Bootstrap)
}
