package routing_test

import (
	"fmt"
	"testing"

	"chancery.example/chancery.git/gateway/internal/fake"
	"chancery.example/chancery.git/gateway/internal/routing"
)

// A client that does not refresh its metadata must be given a node whose old address still works.
func TestTheCoordinatorIsNotAtALostGatewaysAddress(t *testing.T) {
	c := fake.NewCluster(1, 2, 3)
	c.AddGateway(1, "", endpoint("gw1", 9092))
	c.AddGateway(2, "", endpoint("gw2", 9092))
	well := addresses()
	withdrawn := addresses()
	withdrawn.Omit(1, true)
	for i := range 50 {
		client := routing.Client{ID: fmt.Sprint(i)}
		known := well.View(c.Image(), "PLAINTEXT", client)
		for leader := int32(1); leader <= 3; leader++ {
			if n, _ := well.Coordinator(c.Image(), "PLAINTEXT", client, leader); n.ID != leader {
				t.Fatalf("with both gateways got node %d, want the leader %d", n.ID, leader)
			}
			n, ok := withdrawn.Coordinator(c.Image(), "PLAINTEXT", client, leader)
			if old, _ := known.Node(n.ID); !ok || n.Host != "gw2" || old.Host != "gw2" {
				t.Fatalf("client %d got %+v, which it knows at %s; want gw2 for both", i, n, old.Host)
			}
		}
	}
}
