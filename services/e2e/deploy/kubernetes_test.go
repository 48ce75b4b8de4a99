//go:build deploy && linux

package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/s3"
	"chancery.example/chancery.git/services/testkit/wait"
)

// Tags of the test images.
const (
	current  = "localhost/chancery:latest"
	previous = "localhost/chancery:previous"
)

func TestKubernetes(t *testing.T) {
	latest := pullImage(t, "oci.tar")
	older := latest
	older.Root = latest.newVolume(t, "/")
	images := map[string]image{current: latest, defaultImage(t): latest, previous: older}
	if released := os.Getenv("CHANCERY_RELEASED_BINARY"); released != "" {
		copyProgram(t, older.Root, released, "/usr/bin/chancery")
	}
	c := startControlPlane(t)
	addNodes(t, c)
	// First without the Prometheus Operator's types.
	run(t, "helm", "install", "chancery", chart, "--dry-run=server")
	run(t, "kubectl", "create", "-f", repository+"/.bin/deploy/crds")
	run(t, "kubectl", "wait", "--for=condition=Established", "crd", "--all")
	for _, s := range []struct {
		name string
		test func(*testing.T, release)
	}{
		{"values", testValues}, {"restart", testRestart}, {"upgrade", testUpgrade}, {"autoscaling", testAutoscaling}, {"resize", testResize},
		{"lost-volumes", testLostVolumes}, {"large", testLarge}, {"locked-down", testLockedDown}, {"own-certificates", testOwnCertificates},
		{"mirroring", testMirroring},
	} {
		t.Run(s.name, func(t *testing.T) { s.test(t, newRelease(t, c, s.name, images)) })
	}
}

func testValues(t *testing.T, _ release) {
	for _, flags := range [][]string{
		nil, {values("small")}, {values("large")}, {values("locked-down")}, {values("large"), values("locked-down"), "--values=testdata/options.yaml"},
		{values("production")},
	} {
		run(t, "helm", append([]string{"lint", "--strict", chart}, flags...)...)
		apply := exec.Command("kubectl", "apply", "--server-side", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "-f", "-")
		apply.Stdin = strings.NewReader(run(t, "helm", append([]string{"template", chart, "--api-versions=monitoring.coreos.com/v1"}, flags...)...))
		accepted, err := output(apply)
		check(t, err)
		contains(t, "accepted objects", accepted, "statefulset.apps/", "servicemonitor.", "prometheusrule.")
	}
}

// withTiering starts an S3 server, and returns the flags for it and its directory.
func withTiering(t *testing.T) (flags []string, dir string) {
	store := s3.Start(t, false)
	store.CreateBucket(t, "segments")
	flags = []string{"--set=tiering.enabled=true", `--set-json=tiering.env=[{"name":"AWS_EC2_METADATA_DISABLED","value":"true"}]`}
	for key, value := range map[string]string{
		"endpoint": store.Endpoint, "bucket": "segments", "region": s3.Region, "access.key": s3.AccessKey, "secret.key": s3.SecretKey,
	} {
		flags = append(flags, setting("tiering.config", "rsm.config."+key, value))
	}
	return append(flags, setting("config", "remote.log.manager.task.interval.ms", 1000)), store.Root
}

func testRestart(t *testing.T, r release) {
	tiering, store := withTiering(t)
	r.install(append(tiering, values("small"), "--wait")...)
	r.awaitRollout()
	_, err := get(http.DefaultClient, "http://localhost:9680/")
	check(t, err)
	r.replaceAll(r.clients(nil), func() { r.runManual(t.TempDir(), "Restart") })
	awaitTiering(t, store, r.clients(nil)...)

	evict := func(p *pod) error {
		return r.call("POST", p.path()+"/eviction", object{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": object{"name": p.Metadata.Name}}, nil)
	}
	underLoad(t, r.clients(nil), func() {
		pods := r.podsOf("storage")
		check(t, evict(pods[0]))
		contains(t, "a second eviction", fmt.Sprint(evict(pods[1])), "disruption budget")
		wait.Until(t, "the eviction", func() error { return expect(pods[0].process.Load() == nil, "the pod runs") })
		r.awaitRollout()
	})

	run(t, "helm", "uninstall", "chancery")
	r.awaitRollout()
	r.install(append(tiering, values("small"))...)
	r.awaitRollout()
	contains(t, "topics after a reinstallation", r.exec("chancery", "topics", "list"), "tiered")
}

func testUpgrade(t *testing.T, r release) {
	tiering, store := withTiering(t)
	r.install(append(tiering, values("small"), "--set=image.tag=previous,console.enabled=false,storage.readinessPath=/readyz",
		"--set=gateway.brokerPorts.enabled=false")...)
	r.awaitRollout()
	r.replaceAll(r.clients(nil), func() {
		check(t, r.upgrade("--set=image.tag=latest,console.enabled=true,storage.readinessPath=/readyz/replicas"))
	})
	awaitTiering(t, store, r.clients(nil)...)
	r.replaceAll(r.clients(nil), func() { run(t, "helm", "rollback", "chancery") })
}

func testAutoscaling(t *testing.T, r release) {
	r.install(values("small"), "--set=controller.replicas=1,gateway.resources.requests.cpu=50m", setting("gateway.config", "connection.max.age.ms", 5000),
		`--set-json=gateway.autoscaling={"enabled":true,"maxReplicas":4,"scaleDownSeconds":10}`)
	serveMetrics(t, r.kubelet)
	awaitGateways := func(want int) {
		wait.Until(t, "the autoscaler", func() error {
			got := len(r.podsOf("gateway"))
			return expect(got == want, "%d gateways run, want %d", got, want)
		})
		r.awaitRollout()
		t.Log(run(t, "kubectl", "get", "hpa", "--no-headers"))
	}
	awaitGateways(2)
	underLoad(t, r.clients(nil), func() {
		func() {
			for range 16 {
				client := newClient(t, r.clients(nil))
				defer client.Close()
				defer every(time.Millisecond, func(ctx context.Context) { client.SeedBrokers()[0].Request(ctx, kmsg.NewPtrMetadataRequest()) })()
			}
			awaitGateways(4)
			connected := regexp.MustCompile(`(?m)^chancery_gateway_connections\{.*\} [1-9]`)
			for _, p := range r.podsOf("gateway") {
				wait.Until(t, "clients on "+p.Metadata.Name, func() error {
					metrics, err := get(http.DefaultClient, "http://"+p.address("admin")+"/metrics")
					return cmp.Or(err, expect(connected.MatchString(metrics), "it has no connections"))
				})
			}
		}()
		awaitGateways(2)
	})
}

func testResize(t *testing.T, r release) {
	r.install(values("small"), "--set=zones.enabled=true", setting("config", "balancer.join.delay.ms", 5000), setting("config", "balancer.interval.ms", 500))
	r.awaitRollout()
	contains(t, "more controllers", fmt.Sprint(r.upgrade("--set=controller.replicas=5")), "must stay 3")
	before := r.running(nil)
	admin := kadm.NewClient(newClient(t, r.clients(nil)))
	awaitNodes := func(want int) {
		r.awaitRollout()
		wait.Until(t, fmt.Sprint("the replicas to be spread over ", want, " nodes"), func() error {
			cluster, err := admin.ListTopicsWithInternal(t.Context())
			replicas := map[int32]int{}
			total := 0
			cluster.EachPartition(func(p kadm.PartitionDetail) {
				err = cmp.Or(err, expect(len(p.Replicas) == 3 && len(p.ISR) == 3, "%+v is not on three nodes", p))
				for _, id := range p.Replicas {
					replicas[id]++
					total++
				}
			})
			fewest := slices.Min(append(slices.Collect(maps.Values(replicas)), total))
			return cmp.Or(err, expect(len(replicas) == want && fewest*want*10 >= total*9, "the nodes have %v", replicas))
		})
		wait.Until(t, "removed nodes to be unregistered", func() error {
			nodes := r.exec("chancery", "nodes", "list", "-o", "name")
			return expect(len(strings.Fields(nodes)) == want, "the nodes are %q", nodes)
		})
	}
	underLoad(t, r.clients(nil), func() {
		check(t, r.upgrade("--set=storage.replicas=6"))
		awaitNodes(6)
		check(t, r.upgrade("--set=storage.replicas=3"))
		awaitNodes(3)
		contains(t, "the ports that clients may still dial", run(t, "kubectl", "get", "service/chancery"), "9205/TCP")
		contains(t, "too few nodes for three replicas", fmt.Sprint(r.upgrade("--set=storage.replicas=2")), "chancery-resize")
		awaitNodes(3)
		// Revision 2 has six nodes, which find their old volumes.
		run(t, "helm", "rollback", "chancery", "2")
		awaitNodes(6)
		run(t, "helm", "rollback", "chancery", "1")
		awaitNodes(3)
	})
	for _, p := range before {
		if p.process.Load() == nil {
			t.Errorf("%s was restarted, want only the added pods to change", p.Metadata.Name)
		}
	}
}

func testLostVolumes(t *testing.T, r release) {
	r.install(values("small"))
	r.awaitRollout()
	replace := func(name string) (p *pod) {
		run(t, "kubectl", "delete", "pvc/disk0-"+name, "pod/"+name)
		wait.Until(t, "a new "+name, func() error {
			pods := r.running(map[string]string{"statefulset.kubernetes.io/pod-name": name})
			if len(pods) == 0 {
				return errors.New("it does not run")
			}
			p = pods[0]
			return nil
		})
		return p
	}
	underLoad(t, r.clients(nil), func() {
		replace("chancery-storage-1")
		r.awaitRollout()
		admin := replace("chancery-controller-1").address("admin")
		wait.Until(t, "the controller to report its loss", func() error {
			_, err := get(http.DefaultClient, "http://"+admin+"/readyz")
			return expect(strings.Contains(fmt.Sprint(err), "was a voter"), "got %v", err)
		})
		r.exec("chancery", "controllerd", "join", "--replace", "--admin", admin)
		r.awaitRollout()
		// The quorum must still find the new voter at its next address.
		run(t, "kubectl", "rollout", "restart", "statefulset/chancery-controller")
		r.awaitRollout()
	})
}

func testLarge(t *testing.T, r release) {
	tiering, store := withTiering(t)
	r.install(append(tiering, values("large"))...)
	r.awaitRollout()
	roundTrip(t, r.clients(nil)...)
	awaitTiering(t, store, r.clients(nil)...)
	wait.Until(t, "each gateway to be offered to its own zone", func() error {
		hints := strings.Fields(run(t, "kubectl", "get", "endpointslices", "--selector=kubernetes.io/service-name=chancery",
			`--output=jsonpath={range .items[*].endpoints[*]}{.zone}:{.hints.forZones[*].name} {end}`))
		slices.Sort(hints)
		return expect(slices.Equal(hints, []string{"zone-0:zone-0", "zone-1:zone-1", "zone-2:zone-2"}), "got %q", hints)
	})
	cluster, err := kadm.NewClient(newClient(t, r.clients(nil))).Metadata(t.Context())
	check(t, err)
	racks := map[int32]string{}
	for _, b := range cluster.Brokers {
		racks[b.NodeID] = *cmp.Or(b.Rack, new(""))
	}
	cluster.Topics.EachPartition(func(p kadm.PartitionDetail) {
		var zones []string
		for _, id := range p.Replicas {
			zones = append(zones, racks[id])
		}
		slices.Sort(zones)
		if !slices.Equal(zones, []string{"zone-0", "zone-1", "zone-2"}) {
			t.Fatalf("%s-%d is in the zones %q, want a replica in each", p.Topic, p.Partition, zones)
		}
	})
}

func (r release) runManual(dir, heading string) {
	r.t.Helper()
	followManual(r.t, r.images[current], r.namespace, dir, heading)
}

// followManual runs the commands of a section of docs/production/kubernetes.md.
func followManual(t *testing.T, programs image, namespace, dir, heading string) {
	t.Helper()
	cmd := exec.Command("sh", "-ec", strings.Join(testkit.ManualCommands(t, "docs/production/kubernetes.md", heading), "\n"))
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "NAMESPACE="+namespace, "PATH="+programs.Root+"/usr/bin:"+os.Getenv("PATH"))
	_, err := output(cmd)
	check(t, err)
}
