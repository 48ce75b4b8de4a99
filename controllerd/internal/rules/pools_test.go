package rules

import (
	"testing"

	"chancery.example/chancery.git/controllerd/internal/mirrors"
	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/nodepool"
	"chancery.example/chancery.git/services/kafka/tenant"
)

const goldTenant tenant.Prefix = "_t0aaaaa-"

// makeGold puts a tenant and some registered nodes into the pool gold.
func (w *world) makeGold(nodes ...int32) {
	var d Decision
	for key, value := range map[string]string{tenant.PrefixKey: string(goldTenant), tenant.StoragePoolKey: "gold"} {
		d.Records = append(d.Records, &metarecord.ConfigRecord{ResourceType: tenant.ResourceType, ResourceName: "acme", Name: key, Value: &value})
	}
	for _, id := range nodes {
		b := w.m.Image().Broker(id)
		d.Records = append(d.Records, &metarecord.RegisterBrokerRecord{
			BrokerID: id, BrokerEpoch: b.Epoch, IncarnationID: b.IncarnationID, LogDirs: b.Directories,
			EndPoints: []metarecord.Endpoint{{Name: string(metadata.InPool("gold"))}},
		})
	}
	w.apply(d)
}

func TestOnlyPathsThatAPoolNeedsMoveWork(t *testing.T) {
	n := newNetwork(t, "g1 g2 s1 s2 s3")
	n.makeGold(3)
	n.cut("g1>s3")
	n.run(10)
	n.wantAvoided("while the gateway's tenants have nothing on the node", "")
	n.mustCreate(newTopic(goldTenant.Add("orders"), 1, 1))
	n.run(10)
	n.wantAvoided("once they have", "g1")
	n.cut("g1>s3 g2>s3")
	n.run(10)
	n.wantAvoided("when no gateway reaches the last node of a pool", "")
}

func TestOnlyAClustersRestoreUsesTheDefaultPool(t *testing.T) {
	w := newWorld(t, nil)
	w.up(1, 2, 3, 4, 5)
	w.makeGold(4, 5)
	for _, test := range []struct {
		replicas  int
		ofCluster bool
		pool      nodepool.Name
		nodes     int
	}{{2, true, "gold", 2}, {3, true, nodepool.Default, 3}, {3, false, "gold", 2}} {
		if pool, nodes := mirrors.RestorePool(w.m.Image(), goldTenant.Add("orders"), test.replicas, test.ofCluster); pool != test.pool || nodes != test.nodes {
			t.Errorf("%+v: got pool %s with %d nodes", test, pool, nodes)
		}
	}
}
