//go:build deploy && linux

package deploy

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"chancery.example/chancery.git/services/testkit/wait"
)

func TestRealKubeletPools(t *testing.T) {
	if *guestDir == "" {
		t.Skip("needs a guest: run make test-kubelet")
	}
	c := startControlPlane(t)
	useNamespace(t, c, guestNamespace)
	_, tenant := createSecrets(t) // The clients expect the default pool's name from every gateway.
	startGuest(t, c)
	forbidCrashes(t, c, new(atomic.Value))
	t.Cleanup(func() { describeFailure(t) })
	flags := []string{
		"chancery", chart, "--wait", withBrokerPorts, values("locked-down"), "--values=testdata/one-node.yaml",
		"--set=tiering.enabled=false,recovery.enabled=false",
	}
	helm := func(verb string, more ...string) { patiently(t, "helm", slices.Concat([]string{verb}, flags, more)...) }
	tenantIn := func(pool string) string {
		return fmt.Sprintf(`--set-json=tenants.list=[{"name":"acme","passwordSecret":"acme-admin","config":{"storage.pool":%q,"gateway.pool":%[1]q}}]`, pool)
	}
	const gold = "--set=pools.gold.storage.firstId=20,pools.gold.gateway.replicas=1"

	helm("install", gold, tenantIn("gold"))
	orders := startNumberedTopic(t, tenant)
	orders.wantPorts(9400, 9420)
	orders.wantAt(20, "chancery-pool-gold")

	lostLine := exec.Command("helm", slices.Concat([]string{"upgrade"}, flags, []string{tenantIn("gold")})...)
	_, err := output(lostLine)
	contains(t, "an upgrade without the pool", fmt.Sprint(err), "chancery-resize-gold")
	orders.awaitNewRecords()
	orders.wantAt(20, "chancery-pool-gold")

	orders.during("the tenant's move", func() {
		helm("upgrade", gold, tenantIn("default"))
		orders.wantAt(0, "chancery")
	})
	orders.during("the pool's removal", func() {
		helm("upgrade", tenantIn("default"))
		patiently(t, "kubectl", "wait", "--for=delete", "pod/chancery-storage-gold-20")
	})
	orders.stop()
}

// wantAt waits until the topic is on a node, and its client is sent to a Service.
func (n *numberedTopic) wantAt(node int32, service string) {
	wait.Until(n.t, "the topic's place", func() error {
		cluster, err := n.admin.Metadata(n.t.Context(), numberedTopicName)
		if err != nil {
			return err
		}
		replicas := cluster.Topics[numberedTopicName].Partitions[0].Replicas
		host := cluster.Brokers[0].Host
		return expect(slices.Equal(replicas, []int32{node}) && strings.HasPrefix(host, service+"."), "it is on %v behind %s, want %d and %s", replicas, host, node, service)
	})
}
