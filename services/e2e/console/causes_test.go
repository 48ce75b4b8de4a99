package console

import (
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

func TestPagesNameAStorageNodeThatIsDown(t *testing.T) {
	slots.Parallel(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{
		Storage: 2, Gateways: 1, Controllers: 1, Coordinators: 1, Tiering: 1, Properties: properties{
			"remote.log.storage.system.enable": "true", "remote.log.manager.task.interval.ms": "200", "min.insync.replicas": "1",
			"rlmm.config.remote.log.metadata.topic.num.partitions": "1", "rlmm.config.remote.log.metadata.topic.min.isr": "1",
			"offsets.topic.num.partitions": "2", "broker.heartbeat.interval.ms": "300", "broker.session.timeout.ms": "3000",
		},
	})
	source := testkit.Connect(t, p.Bootstrap)
	source.Shell().MustRun(`set -e
chancery tenants create acme max.local.bytes=1GiB
chancery topics create payments -p 2 -r 1 -c remote.storage.enable=true
chancery topics create @acme/orders -p 2 -r 1
chancery produce payments:0 a
chancery produce payments:1 b
chancery groups reset billing --topic payments --to start --execute
chancery groups reset @acme/billing --topic @acme/orders --to start --execute`)
	target := start(t, properties{"mirroring.sync.interval.ms": "200"})
	target.Run("links create old --topics payments --source " + p.Bootstrap[0])
	v := visit(t, consoleOf(t, p, "gateway-1"), nil)
	atTarget := visit(t, target.url, nil)
	atTarget.await("/mirrors", "payments old mirroring")

	p.Kill("storage-2")
	v.await("/", "1 node down")
	atTarget.await("/", "partitions that are not copied: payments:")
	atTarget.get("/").want(200, "!without contact", "!fail over")
	v.await("/tiering/payments", "the partition has no leader")
	v.get("/balance").want(200, "Preferred leaders")
	wantText(t, source.Run("balancer status"), "PREFERRED-LEADERS")

	p.Kill("coordinator-1")
	v.await("/tenants?name=acme", "some groups have no coordinator")
	v.get("/tenants?name=acme").want(200, "Offsets –", "Group members –")
	v.get("/tenants/acme/limits").want(200, "Offsets – in use", "!Local bytes 0 B in use")
	for line := range strings.Lines(source.Shell().Run("chancery tenants usage acme")) {
		if strings.Contains(line, "max.local.bytes") {
			wantText(t, line, "! 0B", "! 0%")
		}
	}
}

func TestATenantGetsAPoolOnItsPage(t *testing.T) {
	slots.Parallel(t)
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{
		Storage: 1, Gateways: 1, Controllers: 1, Coordinators: 1, Pools: []testkit.Pool{{Name: "gold", Storage: 1}},
		Properties: testkit.IgnoringDiskUsage(properties{"balancer.interval.ms": "200"}),
	})
	c := testkit.Connect(t, p.Bootstrap)
	c.Shell().MustRun("chancery tenants create acme && chancery topics create @acme/orders -p 2 -r 1 && chancery balancer pause")
	v := visit(t, consoleOf(t, p, "gateway-1"), nil)
	const page = "/tenants?name=acme"
	v.await(page, "Storage pool default")
	v.send(v.get("/tenants/acme/limits").form("storage.pool", "gold")).want(200, "Changed storage.pool to gold")
	v.await(page, "2 replicas left to move")
	c.Run("balancer resume")
	v.await(page, "All replicas are in the pool")
}
