//go:build deploy && linux

package deploy

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/testkit/wait"
)

const guestNamespace = "shop"

func TestRealKubelet(t *testing.T) {
	if *guestDir == "" {
		t.Skip("needs a guest: run make test-kubelet")
	}
	c := startControlPlane(t)
	useNamespace(t, c, guestNamespace)
	operator, tenant := createSecrets(t) // Before the guest's clock falls behind the certificates' start.
	startGuest(t, c)
	forbidCrashes(t, c)
	t.Cleanup(func() { describeFailure(t) })
	upgrade := func(set string) {
		patiently(t, "helm", "upgrade", "chancery", chart, "--reuse-values", "--wait", "--set="+set)
	}

	createStore(t, c)
	install := []string{"install", "chancery", chart, "--wait", values("locked-down"), "--values=testdata/one-node.yaml"}
	patiently(t, "helm", install...)
	roundTrip(t, operator...)
	orders := newNumberedTopic(t, tenant)
	orders.produce()

	// A second node changes the default replication factor, so this is a rolling update of all services too.
	upgrade("gateway.replicas=2,storage.replicas=2")
	orders.produce()
	orders.moveToNode(operator, 1)

	// The last two come back with their volumes, at new addresses.
	for _, pods := range []string{"--selector=app.kubernetes.io/component=gateway", "chancery-storage-1", "chancery-controller-0"} {
		patiently(t, "kubectl", "delete", "pods", pods)
		patiently(t, "kubectl", "rollout", "status", "statefulset,deployment")
		orders.produce()
	}

	// The records survive this only if the chart's Job drains node 1, from which the balancer may have moved them meanwhile.
	orders.moveToNode(operator, 1)
	upgrade("gateway.replicas=1,storage.replicas=1")
	patiently(t, "kubectl", "wait", "--for=delete", "pod/chancery-storage-1")
	orders.produce()
	orders.consumeAll()

	point := awaitAtomicPoint(t, c)
	patiently(t, "helm", "uninstall", "chancery", "--wait", "--cascade=foreground")
	patiently(t, "helm", append(install, "--set=recovery.restore.enabled=true,recovery.restore.preview=true,recovery.restore.at="+point)...)
	contains(t, "the preview", run(t, "kubectl", "logs", "job/chancery-preview"), roundTripTopic, numberedTopicName)
}

// createStore adds what recovery points need, and what outlives a release: their key, and a volume in place of a bucket.
func createStore(t *testing.T, c *controlPlane) {
	key := run(t, "openssl", "rand", "-base64", "32")
	run(t, "kubectl", "create", "secret", "generic", "chancery-recovery", "--from-literal=keys="+key)
	check(t, c.call("POST", "/api/v1/namespaces/"+guestNamespace+"/persistentvolumeclaims", object{
		"metadata": object{"name": "store"},
		"spec":     object{"accessModes": []string{"ReadWriteOnce"}, "resources": object{"requests": object{"storage": "1Gi"}}},
	}, nil))
}

// awaitAtomicPoint asks in a gateway's container, and returns the time of a point that was written during the call.
func awaitAtomicPoint(t *testing.T, c *controlPlane) string {
	type status struct {
		NewestAtomic time.Time `json:"newest_atomic"`
	}
	password, err := c.secret(guestNamespace, "chancery-auth", "admin-password")
	check(t, err)
	newest := func() time.Time {
		out := run(t, "kubectl", "exec", "deployment/chancery-gateway", "--", "chancery", "recovery", "status", "--output=json",
			"--bootstrap-server=chancery:9092", "-Xsecurity.protocol=SASL_SSL", "-Xssl.ca.location=/etc/chancery/secrets/ca.pem",
			"-Xsasl.mechanism=SCRAM-SHA-512", "-Xsasl.username=admin", "-Xsasl.password="+strings.TrimSpace(password))
		return decode[status](t, out).NewestAtomic
	}
	before := newest()
	wait.For(t, "a new atomic recovery point", func() bool { return newest().After(before) })
	return newest().Format(time.RFC3339Nano)
}

// createSecrets follows the manual, and returns the options for the clients of the operator and of the tenant.
func createSecrets(t *testing.T) (operator, tenant []kgo.Opt) {
	dir := t.TempDir()
	programs := pullImage(t, "oci.tar")
	followManual(t, programs, guestNamespace, dir, "Authentication")
	followManual(t, programs, guestNamespace, dir, "Without cert-manager")
	adminPassword := strings.TrimSpace(readFile(t, dir+"/admin-password"))
	tenantPassword := rand.Text()
	// A Secret that is made from a file usually ends with a newline.
	run(t, "kubectl", "create", "secret", "generic", "acme-admin", "--from-literal=password="+tenantPassword+"\n")

	const host = "chancery." + guestNamespace + ".svc.cluster.local"
	dialer := &tls.Dialer{NetDialer: serviceDialer(), Config: trusting(readFile(t, dir+"/certs/ca.pem"), host)}
	options := func(port, user, password string) []kgo.Opt {
		login := scram.Auth{User: user, Pass: password}.AsSha512Mechanism()
		return []kgo.Opt{kgo.SeedBrokers(host + ":" + port), kgo.Dialer(dialer.DialContext), kgo.SASL(login)}
	}
	return options("9092", "admin", adminPassword), options("9095", "@acme/admin", tenantPassword)
}

// forbidCrashes fails the test if the kubelet restarts a service, or if one does not stop cleanly. Jobs may try again.
func forbidCrashes(t *testing.T, c *controlPlane) {
	type state struct {
		Terminated struct {
			ExitCode        int
			Reason, Message string
		}
	}
	type podStatus struct {
		resource[podSpec]
		Status struct {
			ContainerStatuses []struct {
				RestartCount     int
				State, LastState state
			}
		}
	}
	var sawStop atomic.Bool
	t.Cleanup(func() {
		if !sawStop.Load() && !t.Failed() {
			t.Error("no service was seen to stop, so no exit code was checked")
		}
	})
	watch(t, c, "/api/v1/namespaces/"+guestNamespace+"/pods", func(_ string, p podStatus) {
		if p.Spec.RestartPolicy != "Always" {
			return
		}
		for _, s := range p.Status.ContainerStatuses {
			if s.State.Terminated.Reason != "" {
				sawStop.Store(true)
			}
			if s.RestartCount > 0 || s.State.Terminated.ExitCode != 0 {
				t.Errorf("%s: got %+v, want no restart and no exit code but 0", p.Metadata.Name, s)
			}
		}
	})
}

func describeFailure(t *testing.T) {
	if !t.Failed() {
		return
	}
	for _, args := range []string{
		"get pods --output=wide",
		"events --types=Warning",
		"logs --selector=app.kubernetes.io/name=chancery --prefix --tail=20 --ignore-errors",
	} {
		out, _ := exec.Command("kubectl", strings.Fields(args+" --request-timeout=1m")...).CombinedOutput() // An error is in the output.
		t.Logf("kubectl %s:\n%s", args, out)
	}
}

// numberedTopic has one partition, in which each record's value is its offset.
type numberedTopic struct {
	t        *testing.T
	options  []kgo.Opt
	producer *kgo.Client
	id       kadm.TopicID
	produced int
}

const numberedTopicName = "orders"

func newNumberedTopic(t *testing.T, options []kgo.Opt) *numberedTopic {
	producer := newClient(t, options, kgo.DefaultProduceTopic(numberedTopicName))
	created, err := kadm.NewClient(producer).CreateTopic(t.Context(), 1, 1, nil, numberedTopicName)
	check(t, err)
	return &numberedTopic{t: t, options: options, producer: producer, id: created.ID}
}

func (n *numberedTopic) produce() {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), patience)
	defer cancel()
	var records []*kgo.Record
	for range 1000 {
		records = append(records, kgo.StringRecord(strconv.Itoa(n.produced)))
		n.produced++
	}
	check(n.t, n.producer.ProduceSync(ctx, records...).FirstErr())
}

// moveToNode finds the topic by its id, because the operator sees it under another name than its tenant does.
func (n *numberedTopic) moveToNode(operator []kgo.Opt, node int32) {
	t := n.t
	admin := kadm.NewClient(newClient(t, operator, kgo.MetadataMinAge(time.Second)))
	defer admin.Close()
	describe := func() kadm.TopicDetail {
		topics, err := admin.ListTopics(t.Context())
		check(t, err)
		for _, topic := range topics {
			if topic.ID == n.id {
				return topic
			}
		}
		t.Fatalf("the operator sees %q, want the tenant's topic among them", topics.Names())
		return kadm.TopicDetail{}
	}
	want := []int32{node}
	moves, err := admin.AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{describe().Topic: {0: want}})
	check(t, err)
	check(t, moves.Error())
	wait.Until(t, "the move", func() error {
		got := describe().Partitions[0].Replicas
		return expect(slices.Equal(got, want), "the replicas are %v, want %v", got, want)
	})
}

func (n *numberedTopic) consumeAll() {
	t := n.t
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	consumer := newClient(t, n.options, kgo.ConsumerGroup("readers"), kgo.ConsumeTopics(numberedTopicName))
	defer consumer.Close()
	for next := 0; next < n.produced; {
		fetches := consumer.PollFetches(ctx)
		check(t, fetches.Err())
		for r := range fetches.RecordsAll() {
			if string(r.Value) != strconv.Itoa(next) {
				t.Fatalf("offset %d has record %s, want record %d", r.Offset, r.Value, next)
			}
			next++
		}
	}
	check(t, consumer.CommitUncommittedOffsets(ctx))
	t.Logf("read all %d records in order", n.produced)
}
