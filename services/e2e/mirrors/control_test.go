package mirrors

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// wantChange sends one change through a client, and checks the code of the answer.
func wantChange(t *testing.T, client kmsg.Requestor, change mirror.Change, want errcode.Code) {
	t.Helper()
	req := mirror.Request(false, change)
	resp, err := client.Request(wait.Context(t), req)
	must(t, err)
	refusals, err := mirror.Refusals(req, resp)
	must(t, err)
	if errcode.Of(refusals[0]) != want {
		t.Errorf("%s of %q: got %v, want %s", change.Action, change.Topic, refusals[0], want.Name())
	}
}

// wantReport asks for a report, and checks the code of the answer.
func wantReport[Q report.Querier, T any](t *testing.T, client *kgo.Client, kind report.Kind[Q, T], q Q, want errcode.Code) []T {
	t.Helper()
	result, err := kind.Get(wait.Context(t), client, q)
	if errcode.Of(err) != want {
		t.Errorf("%s with %+v: got %v, want %s", kind, q, err, want.Name())
	}
	return result.Rows
}

func (c *linkSide) prefixOf(tenant string) string {
	c.t.Helper()
	return wantReport(c.t, c.Client, report.Tenants, report.TenantQuery{TenantName: tenant}, errcode.None)[0].Configs["prefix"]
}

func readValues(t *testing.T, client *kgo.Client, count int) (values []string) {
	t.Helper()
	for ctx := wait.Context(t); len(values) < count; {
		fetches := client.PollFetches(ctx)
		must(t, fetches.Err0())
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	return values
}

func TestATenantManagesOnlyItsOwnMirrors(t *testing.T) {
	slots.Parallel(t)
	operator := testkit.FreeAddress(t)
	inside := testkit.FreeAddress(t)
	testkit.StartAll(t, testkit.AllOptions{Properties: quick(map[string]string{
		"listeners":                      "PLAINTEXT://" + operator + ",ACME://" + inside,
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT", "tenant.listener.names": "ACME",
	})})
	source := startOne(t, nil)
	c := connectTo(t, operator)
	c.Run("tenants create acme listeners=ACME")
	acme := connectTo(t, inside)
	prefix := c.prefixOf("acme")
	for _, topic := range []string{"orders", "outside", "spare"} {
		source.CreateTopic(topic, 1, -1)
		source.write(topic, 0, "a", "b")
	}
	c.Runf("links create in --source %s --topics 'orders|spare' --tenant acme", source.address)
	c.Runf("links create out --source %s --topics outside", source.address)
	c.awaitCopy(source, "outside")
	acme.awaitCopy(source, "orders", "spare")

	link := &mirror.Link{Name: "mine", Source: []string{source.address}}
	for _, action := range []mirror.Action{mirror.CreateLink, mirror.AlterLink, mirror.DeleteLink, mirror.Reverse, mirror.Follow, mirror.Finish} {
		wantChange(t, acme.Client, mirror.Change{Action: action, Link: link, Topic: "orders"}, errcode.ClusterAuthorizationFailed)
	}
	wantChange(t, acme.Client, mirror.Change{Action: mirror.Pause, Topic: "outside"}, errcode.UnknownTopicOrPartition)
	outsideID := c.awaitState("outside", mirror.Mirroring).TopicID
	wantChange(t, acme.Client, mirror.Change{Action: mirror.Resync, Recreate: true, Topic: "orders", TopicID: outsideID}, errcode.InconsistentTopicId)
	wantReport(t, acme.Client, report.Links, report.LinkQuery{}, errcode.ClusterAuthorizationFailed)
	wantReport(t, acme.Client, report.LinkCheck, report.ProposedLinkQuery{ProposedLink: link}, errcode.ClusterAuthorizationFailed)
	wantReport(t, acme.Client, report.MirrorComparisons, report.ComparisonQuery{Topics: []string{"orders"}, Link: "out"}, errcode.ClusterAuthorizationFailed)
	if rows := wantReport(t, acme.Client, report.Mirrors, report.MirrorsQuery{}, errcode.None); len(rows) != 2 || rows[0].Name != "orders" {
		t.Errorf("got %+v, want the tenant's two mirrors", rows)
	}
	if out := c.Shell().Run("chancery tenants delete acme --delete-topics"); !strings.Contains(out, "link in") {
		t.Errorf("deleting the tenant: got %s, want a refusal that names the link", out)
	}

	acme.Run("mirrors verify orders")
	acme.Run("mirrors pause orders")
	c.awaitState(prefix+"orders", mirror.Paused)
	acme.Run("mirrors resume orders")
	acme.Run("mirrors promote orders --execute")
	acme.write("orders", 0, "c")

	// A promotion would fence the operator's topic.
	c.CreateTopic("prices", 1, -1)
	c.Runf("links create self --source %s --topics prices --tenant acme", operator)
	c.awaitState(prefix+"prices", mirror.Mirroring)
	wantChange(t, acme.Client, mirror.Change{Action: mirror.Promote, Topic: "prices"}, errcode.PolicyViolation)
	acme.Run("mirrors failover prices --execute")
	c.write("prices", 0, "a")

	source.all.Stop()
	row := acme.awaitMirror("spare", "to have an error", func(m report.Mirror) bool { return m.Copies[0].Error != "" })
	seen := fmt.Sprint(row) + acme.Shell().Run("chancery mirrors verify spare") + acme.Run("mirrors failover spare --execute")
	if strings.Contains(seen, source.address) || strings.Contains(seen, prefix) {
		t.Errorf("the tenant sees the source's address or its own prefix: %s", seen)
	}
	acme.write("spare", 0, "c")
}

// The cluster has TLS, logins, ACLs and mutual TLS, and moves one of its own topics into a tenant.
func TestALinkWithCredentialsInASecureCluster(t *testing.T) {
	slots.Parallel(t)
	const password = "password-of-the-link"
	p := testkit.StartPlayground(t, testkit.PlaygroundOptions{
		Storage: 1, Gateways: 1, Controllers: 1, Coordinators: 1, Mirroring: 1, Secure: true, NoNodePorts: true, Properties: quick(nil),
	})
	login := testkit.LoginFor(p.Bootstrap)
	properties := func(user, password string) []byte {
		return fmt.Appendf(nil, "security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\nsasl.username=%s\nsasl.password=%s\nssl.ca.location=%s\n",
			user, password, login.CAFile)
	}
	connect := func(user, password string) *linkSide {
		return connectTo(t, p.Bootstrap[0], kgo.DialTLSConfig(login.TLS), kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism()))
	}
	c := connect(login.User, login.Password)
	must(t, os.WriteFile(filepath.Join(c.Shell().Dir, "admin.properties"), properties(login.User, login.Password), 0o600))
	run := func(format string, args ...any) {
		t.Helper()
		c.Runf(format+" --command-config admin.properties", args...)
	}
	credentials := filepath.Join(p.Dir(), "credentials", "self.properties")
	must(t, os.MkdirAll(filepath.Dir(credentials), 0o700))
	must(t, os.WriteFile(credentials, properties("link", password), 0o600))
	_, err := c.AdminClient.AlterUserSCRAMs(wait.Context(t), nil, []kadm.UpsertSCRAM{
		{User: "link", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password},
		{User: "owner", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "another"},
	})
	must(t, err)
	c.CreateTopic("orders", 1, -1)
	c.write("orders", 0, "a", "b")
	run("tenants create acme")
	run("acls add --principal link --topic orders --group '*' --operation read,describe")
	run("acls add --principal link --topic orders --operation describe-configs")
	run("links create self --source %s --credentials self --topics orders --tenant acme", c.address)
	stored := c.prefixOf("acme") + "orders"
	row := c.awaitMirror(stored, "to be copied", func(m report.Mirror) bool { return m.Copies[0].EndOffset == 2 })
	if row.TopicID == row.SourceID {
		t.Errorf("got %+v, want a new topic id", row)
	}

	owner := connect("owner", "another").Client
	query := report.ComparisonQuery{Topics: []string{stored}}
	pause := mirror.Change{Action: mirror.Pause, Topic: stored}
	wantChange(t, owner, pause, errcode.TopicAuthorizationFailed)
	if rows := wantReport(t, owner, report.Mirrors, report.MirrorsQuery{}, errcode.None); len(rows) > 0 {
		t.Errorf("got %+v without any right, want no rows", rows)
	}
	run("acls add --principal owner --topic %s --operation alter", stored)
	wantChange(t, owner, pause, errcode.None)
	wantChange(t, owner, mirror.Change{Action: mirror.Resync, Recreate: true, Topic: stored}, errcode.TopicAuthorizationFailed)
	skip := []mirror.PartitionChange{{Partition: mirror.Partition{StartOffset: 8}}}
	wantChange(t, owner, mirror.Change{Action: mirror.Resync, Partitions: skip, Topic: stored}, errcode.TopicAuthorizationFailed)
	wantChange(t, owner, mirror.Change{Action: mirror.Fence, Topic: stored}, errcode.TopicAuthorizationFailed)
	wantChange(t, owner, mirror.Change{Action: mirror.DeleteLink, LinkName: "self"}, errcode.ClusterAuthorizationFailed)
	wantReport(t, owner, report.Links, report.LinkQuery{}, errcode.ClusterAuthorizationFailed)
	wantReport(t, owner, report.MirrorComparisons, query, errcode.None)
	wantReport(t, owner, report.MirrorChecks, query, errcode.TopicAuthorizationFailed)
	wantChange(t, c.Client, mirror.Change{Action: mirror.Seal, Topic: stored}, errcode.ClusterAuthorizationFailed)

	pki := filepath.Dir(login.CAFile)
	tls := fmt.Sprintf("--keystore %s/admin.pem --truststore %s", pki, login.CAFile)
	c.Runf("controllerd backup --to backup --admin %s %s", p.Process("controller-1").Addresses["admin"], tls)
	var saved struct{ Content struct{ Records [][]byte } }
	encoded, err := os.ReadFile(filepath.Join(c.Shell().Dir, "backup"))
	must(t, err)
	must(t, json.Unmarshal(encoded, &saved))
	must(t, os.WriteFile(filepath.Join(c.Shell().Dir, "records"), slices.Concat(saved.Content.Records...), 0o600))
	run("bundle bundle.zip --scrape-interval 10ms --admin %s %s --config %s", p.Process("mirroring-1").Addresses["admin"], tls, credentials)
	run("links describe self -o json > report")
	p.Stop("mirroring-1")
	wait.Until(t, "the instance to leave", func() error {
		result, err := report.Mirrors.Get(wait.Context(t), c.Client, report.MirrorsQuery{Topics: query.Topics})
		if err != nil || len(result.Rows) != 1 || !slices.Contains(result.Missing, report.NoMirroringInstance) {
			return fmt.Errorf("got %+v (%w)", result, err)
		}
		return nil
	})
	wantReport(t, c.Client, report.MirrorComparisons, query, errcode.BrokerNotAvailable)
	for _, dir := range []string{c.Shell().Dir, p.Dir()} {
		if got := slices.DeleteFunc(filesWith(t, dir, password), func(path string) bool { return path == credentials }); len(got) > 0 {
			t.Errorf("the link's password is in %v", got)
		}
		if len(filesWith(t, dir, `"credentials":"self"`)) == 0 {
			t.Errorf("no file under %s has the link, so the search shows nothing", dir)
		}
	}
}

// filesWith returns the files under a directory that have a text, also within a zip file.
func filesWith(t *testing.T, dir, text string) (paths []string) {
	t.Helper()
	must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return nil
		}
		data, _ := os.ReadFile(path) //nolint:gosec // The directory is the test's own, and a running process may remove a file.
		if archive, err := zip.NewReader(bytes.NewReader(data), int64(len(data))); err == nil {
			for _, file := range archive.File {
				member, err := file.Open()
				must(t, err)
				unpacked, err := io.ReadAll(member)
				must(t, err)
				data = append(data, unpacked...)
			}
		}
		if bytes.Contains(data, []byte(text)) {
			paths = append(paths, path)
		}
		return nil
	}))
	return paths
}

func TestEveryKindOfGroupReadsAMirrorAndNoProducerWrites(t *testing.T) {
	slots.Parallel(t)
	source := startOne(t, nil)
	c := startOne(t, nil)
	source.CreateTopic("t", 1, -1)
	source.write("t", 0, "a", "b")
	c.Runf("links create old --source %s --topics t", source.address)
	c.awaitCopy(source, "t")
	c.Run("configs set group shared share.auto.offset.reset=earliest")
	for _, group := range []kgo.Opt{kgo.ConsumerGroup("classic"), kgo.ShareGroup("shared")} {
		if got := readValues(t, c.NewClient(group, kgo.ConsumeTopics("t")), 2); !slices.Equal(got, []string{"a", "b"}) {
			t.Errorf("got %v, want the source's records", got)
		}
	}
	err := c.Client.ProduceSync(wait.Context(t), &kgo.Record{Topic: "t"}).FirstErr()
	if err == nil || !strings.Contains(err.Error(), errcode.PolicyViolation.Name()) {
		t.Errorf("a produce: got %v, want POLICY_VIOLATION", err)
	}

	id, epoch, err := c.NewClient(kgo.TransactionalID("tx")).ProducerID(wait.Context(t))
	must(t, err)
	add := &kmsg.AddPartitionsToTxnRequest{
		TransactionalID: "tx", ProducerID: id, ProducerEpoch: epoch, Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0}}},
	}
	resp, err := add.RequestWith(wait.Context(t), c.Client)
	must(t, err)
	if got := errcode.Code(resp.Topics[0].Partitions[0].ErrorCode); got != errcode.PolicyViolation {
		t.Errorf("AddPartitionsToTxn: got %s, want POLICY_VIOLATION", got.Name())
	}
}

func TestAnOpenTransactionAtTheSourceDoesNotHoldAPromotion(t *testing.T) {
	slots.Parallel(t)
	source := startOne(t, nil)
	c := startOne(t, nil)
	source.CreateTopic("t", 1, -1)
	producer := source.NewClient(kgo.TransactionalID("tx"), kgo.TransactionTimeout(15*time.Minute))
	must(t, producer.BeginTransaction())
	writeWith(t, producer, "t", 0, "open")
	c.Runf("links create old --source %s --topics t", source.address)
	c.awaitCopy(source, "t")
	c.Run("mirrors promote t --execute")
	c.write("t", 0, "new")
	if got := readValues(t, c.NewClient(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted())), 1); got[0] != "new" {
		t.Errorf("got %v, want only the new record", got)
	}
}

func TestUpgradeOfAControllerIsTakenBackWhileMirroring(t *testing.T) {
	testkit.FromEachRelease(t, takeBackTheController)
}

func takeBackTheController(t *testing.T, released string) {
	source := startOne(t, nil)
	c := startProcesses(t, testkit.PlaygroundOptions{Storage: 1, Gateways: 1, Controllers: 1, Coordinators: 1})
	source.CreateTopic("t", 1, -1)
	c.Runf("links create old --source %s --topics t", source.address)
	c.awaitState("t", mirror.Mirroring)
	c.Runf("playground roll controller-1 --data %s --binary %s", c.playground.Dir(), released)
	c.CreateTopic("ordinary", 1, -1)
	source.write("t", 0, "under the released controller")
	c.awaitCopy(source, "t")
	c.Runf("playground roll controller-1 --data %s --binary %s", c.playground.Dir(), testkit.Binary(t))
	source.write("t", 0, "a")
	c.awaitCopy(source, "t")
}

// The released check of a link does not say whether the link may add an ACL, and a promotion would wait for ever for one that is refused.
func TestUpgradeOfTheCommandAloneFencesNothingUnasked(t *testing.T) {
	testkit.FromEachRelease(t, func(t *testing.T, released string) {
		source := startOtherSource(t)
		c := startProcesses(t, testkit.PlaygroundOptions{Storage: 1, Gateways: 1, Controllers: 1, Coordinators: 1})
		c.Runf("playground roll mirroring-1 --data %s --binary %s", c.playground.Dir(), released)
		source.CreateTopic("t", 1, -1)
		source.Run("acls add --principal 'User:*' --topic t --operation all")
		c.Runf("links create old --source %s --topics t", source.address)
		c.awaitCopy(source, "t")
		c.refuses("mirrors promote t --hold --execute", "add --fence")
		c.Run("mirrors promote t --fence --execute")
		source.refuses("produce t late", "AUTHORIZATION_FAILED")
	})
}
