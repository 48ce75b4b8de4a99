package mirrors

import (
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

func TestATenantArrivesWholeAndCanOnlyRead(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, nil, nil)
	east.addTenant("acme", "orders", "prices")
	acme := east.as("acme")
	acme.write("orders", 0, "a", "b", "c")
	acme.Commit("billing", "orders", 2)
	acme.Commit("audit", "orders", 1)
	east.setUser("@acme/shop", "first")
	east.Run("acls add --principal @acme/shop --consumer --topic orders --group billing")
	east.Run("quotas set --user @acme/shop consumer_byte_rate=1048576")
	east.Run("configs set group @acme/billing consumer.session.timeout.ms=50000")
	// What the tenant holds is beyond the limits and the policy that it gets afterwards.
	east.Run("tenants alter acme max.topics=1 max.groups=1 max.offsets=1 max.users=1 max.local.bytes=1 server.names=acme.example.com")
	east.Run("policies set partitions --min 2 --tenant acme")
	east.CreateTopic("own", 1, -1)

	preview := west.linkTo(east, "--tenants '.*' --topics own --dry-run")
	if !strings.Contains(preview, "server.names") || !strings.Contains(preview, "orders") || strings.Contains(west.Run("tenants list"), "acme") {
		t.Errorf("got %s, want a preview that names the topics and the server name, and creates no tenant", preview)
	}
	west.linkTo(east, "--tenants '.*' --topics own")
	west.catchUp(east)
	west.awaitState("own", mirror.Mirroring)
	standby := west.as("acme")
	standby.wantValues("orders", "a", "b", "c")
	standby.awaitCommitted("billing", "orders", 2)
	standby.awaitCommitted("audit", "orders", 1)
	west.awaitLogin("@acme/shop", "first", true)
	for _, command := range []string{"acls list --tenant acme", "quotas list", "policies list --tenant acme", "configs get group @acme/billing"} {
		if got, want := west.Run(command), east.Run(command); got != want {
			t.Errorf("%s: got %s, want %s", command, got, want)
		}
	}
	west.awaitOutput("tenants describe acme -o json", `"max.topics": "1"`, true)
	west.awaitOutput("tenants describe acme -o json", "acme.example.com", false)

	if err := standby.Client.ProduceSync(wait.Context(t), &kgo.Record{Topic: "orders"}).FirstErr(); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("a write to the standby: got %v, want a refusal", err)
	}
	if _, err := standby.AdminClient.CreateTopic(wait.Context(t), 2, -1, nil, "new"); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("a new topic in the standby: got %v, want a refusal", err)
	}
	req := mirror.Request(false, mirror.Change{Action: mirror.FailOver, Topic: "orders"})
	resp, err := standby.Client.Request(wait.Context(t), req)
	must(t, err)
	if refusals, _ := mirror.Refusals(req, resp); errcode.Of(refusals[0]) != errcode.PolicyViolation {
		t.Errorf("the tenant's own failover: got %v, want a refusal", refusals)
	}
	west.refuses("echo other | chancery users set @acme/shop", "standby")
	west.refuses("chancery acls add --principal @acme/shop --producer --topic orders", "standby")
	west.refuses("chancery mirrors failover @acme/orders --execute", "--tenant acme")
	west.refuses("chancery tenants delete acme --delete-topics", "exclude")
	west.refuses("chancery links delete east", "tenant")

	// A limit that the operator sets here stays, until it is removed.
	west.Run("tenants alter acme max.topics=7")
	east.Run("tenants alter acme max.topics=5 max.connections=99")
	west.awaitOutput("tenants describe acme -o json", `"max.connections": "99"`, true)
	west.awaitOutput("links describe east", "it is set to 7 here, and to 5 at the source", true)
	west.Run("tenants alter acme max.topics=")
	west.awaitOutput("tenants describe acme -o json", `"max.topics": "5"`, true)

	east.addTenant("later", "events")
	east.as("later").write("events", 0, "x")
	west.awaitCopy(east.linkSide, east.prefixOf("later")+"events")
	west.as("later").wantValues("events", "x")
}

func TestRevocationsReachTheStandby(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, nil, nil)
	east.addTenant("acme", "orders")
	east.setUser("@acme/leaky", "first")
	east.setUser("@acme/gone", "first")
	east.Run("acls add --principal @acme/leaky --consumer --topic orders --group g")
	west.copyAll(east)

	open := connectTo(t, west.shared, append(west.login("@acme/leaky", "first"), kgo.RequestRetries(0))...)
	use := func() error {
		_, err := kmsg.NewPtrMetadataRequest().RequestWith(wait.Context(t), open.Client.SeedBrokers()[0])
		return err
	}
	must(t, use())
	east.setUser("@acme/leaky", "second")
	west.awaitLogin("@acme/leaky", "second", true)
	if err := use(); err != nil {
		t.Errorf("after an ordinary change of the password: got %v, want the connection to stay", err)
	}
	east.setUser("@acme/leaky", "third", "--close-connections")
	wait.For(t, "the connection to be closed", func() bool { return use() != nil })
	west.awaitLogin("@acme/leaky", "third", true)
	east.Run("users delete @acme/gone")
	west.awaitLogin("@acme/gone", "first", false)
	east.Run("acls delete --principal @acme/leaky --execute")
	west.awaitOutput("acls list --tenant acme", "leaky", false)

	// The records follow during a suspension, and also once the link no longer selects the tenant.
	east.as("acme").write("orders", 0, "a")
	west.Run("links alter east --exclude-tenants acme")
	east.Run("tenants suspend acme")
	west.awaitLogin("@acme/admin", "acme", false)
	west.awaitCopy(east.linkSide, east.prefixOf("acme")+"orders")
	east.Run("tenants resume acme")
	west.awaitLogin("@acme/admin", "acme", true)

	stored := east.prefixOf("acme") + "orders"
	east.Run("tenants delete acme --delete-topics")
	west.awaitLogin("@acme/admin", "acme", false)
	west.awaitOutput("links describe east", "the source has deleted it", true)
	west.wantValues(stored, "a")
	west.refuses("chancery mirrors promote --tenant acme --execute", "acme")
	west.Run("mirrors failover --tenant acme --execute")
	west.Run("tenants resume acme")
	west.as("acme").write("orders", 0, "b")
}

func TestTenantsFailOverAndBackInCI(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, nil, nil)
	east.addTenant("acme", "orders")
	east.addTenant("reader")
	east.Run("tenants share @acme/orders --with reader")
	east.setUser("@acme/old", "first")
	east.as("acme").write("orders", 0, "a", "b")
	east.as("reader").Commit("g", "orders", 2)
	west.copyAll(east)
	west.Run("tenants alter acme max.connections=50")
	west.as("reader").awaitCommitted("g", "orders", 2)
	west.awaitOutput("links describe east", "GROUPS-REPLICATED", true)

	west.Run("mirrors pause --link east")
	east.as("acme").write("orders", 0, "lost")
	east.as("reader").Commit("g", "orders", 3)
	east.all.Stop()
	west.Run("mirrors failover --link east --execute")
	west.as("acme").write("orders", 0, "c")
	west.as("reader").wantValues("orders", "a", "b", "c")
	west.as("reader").awaitCommitted("g", "orders", 2)
	west.Run("users delete @acme/old")
	west.setUser("@acme/new", "second")
	west.Run("topics create @acme/fresh -p 1")

	east.all.Start()
	east.awaitTenant("acme", mirror.Fenced)
	east.awaitTenant("reader", mirror.Fenced)
	east.refuses("chancery topics create @acme/other", "fenced")
	east.refuses("echo x | chancery users set @acme/other", "fenced")
	east.refuses("chancery acls add --principal @acme/old --producer --topic orders", "fenced")
	east.setUser("@acme/old", "revoked", "--close-connections")
	west.refuses("chancery mirrors reverse --link east --tenant acme --execute", "old primary")

	east.linkTo(west, "--tenants '.*'")
	wantOutput(t, east.Run("mirrors reverse --link west --save surplus.jsonl --execute"), "2 tenants follow")
	if saved, err := os.ReadFile(filepath.Join(east.Shell().Dir, "surplus.jsonl")); err != nil || strings.Count(string(saved), "\n") != 1 {
		t.Errorf("got %s (%v), want the one lost record", saved, err)
	}
	east.catchUp(west)
	east.awaitLogin("@acme/new", "second", true)
	east.awaitLogin("@acme/old", "revoked", false)
	east.awaitOutput("tenants describe acme -o json", `"max.connections": "50"`, false)
	east.as("reader").wantValues("orders", "a", "b", "c")
	east.as("reader").awaitCommitted("g", "orders", 2)

	west.as("reader").Commit("g", "orders", 3)
	east.Run("mirrors promote --link west --execute")
	west.awaitTenant("acme", mirror.Fenced)
	east.as("reader").awaitCommitted("g", "orders", 3)
	east.as("acme").write("fresh", 0, "d")
	west.Run("mirrors reverse --link east --execute")
	west.catchUp(east)
	west.as("acme").wantValues("fresh", "d")
	west.awaitTenant("reader", mirror.Mirroring)
	east.awaitTenant("acme", mirror.Promoted)
	west.awaitOutput("tenants describe acme -o json", `"max.connections": "50"`, true)
}

func TestTenantsMoveOneByOne(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, nil, nil)
	east.addTenant("acme", "orders")
	east.addTenant("reader", "results")
	east.addTenant("stays", "events")
	east.Run("tenants share @acme/orders --with reader")
	east.as("acme").write("orders", 0, "a", "b")
	west.copyAll(east)
	if preview := west.Run("mirrors promote --tenant acme"); !strings.Contains(preview, "shared at the source with reader") {
		t.Errorf("got %s, want the reader that stays behind", preview)
	}

	// A promotion that is taken back lifts its fence. The pause keeps it from ending.
	west.Run("mirrors pause @acme/orders")
	east.as("reader").Commit("g", "orders", 1)
	east.as("acme").write("orders", 0, "c")
	east.as("reader").Commit("g", "orders", 3)
	west.Run("mirrors promote --tenant reader --no-wait --execute")
	east.awaitTenant("reader", mirror.Fenced)
	west.awaitOutput("mirrors list --tenant reader", "to be copied up to offset 3", true)
	west.Run("mirrors resume --tenant reader")
	east.awaitTenant("reader", "")
	east.as("reader").write("results", 0, "r")
	west.Run("mirrors resume --tenant acme")

	west.Run("mirrors promote --link east --tenant acme --execute")
	west.as("acme").write("orders", 0, "d")
	east.as("stays").write("events", 0, "e")
	west.awaitCopy(east.linkSide, east.prefixOf("stays")+"events")
	west.awaitTenant("stays", mirror.Mirroring)

	// The reader goes on in the old cluster once the topic is reversed, and its offsets still follow.
	east.linkTo(west, "--tenants '.*'")
	east.Run("mirrors reverse --link west --execute")
	east.catchUp(west)
	east.awaitTenant("stays", "")
	east.as("reader").wantValues("orders", "a", "b", "c", "d")
	east.as("reader").Commit("g", "orders", 4)
	west.Run("mirrors promote --tenant reader --execute")
	if got := west.as("reader").Committed("g", "orders").At; got != 4 {
		t.Errorf("the reader has offset %d after its move, want 4", got)
	}
	west.as("reader").wantValues("results", "r")

	// Nothing follows a tenant that has moved, and one that is deleted afterwards does not come back.
	east.Run("links alter west --exclude-tenants reader")
	east.Run("tenants delete reader --delete-topics")
	west.catchUp(east)
	west.as("reader").write("results", 0, "s")
	west.Run("mirrors failover --tenant stays --execute")
	east.awaitTenant("stays", mirror.Fenced)
	east.Run("mirrors resume --tenant stays")
	west.Run("tenants delete stays --delete-topics")
	west.awaitOutput("links describe east", "deleted here after", true)
	east.as("stays").write("events", 0, "f")
}

func TestOneTenantsLagHoldsBackNoOthersOffsets(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, nil, map[string]string{"mirroring.offsets.max.wait.ms": "3600000"})
	east.addTenant("slow", "events")
	east.addTenant("quick", "events")
	east.Run("tenants share @slow/events --with quick --as theirs")
	west.copyAll(east)
	// An open transaction keeps the last stable offset of the copy behind the source's end.
	open := east.as("slow").NewClient(kgo.TransactionalID("open"))
	must(t, open.BeginTransaction())
	writeWith(t, open, "events", 0, "a")
	east.as("slow").Commit("g", "events", 1)
	quick := east.as("quick")
	quick.write("events", 0, "a")
	quick.Commit("g", "theirs", 1)
	quick.Commit("g", "events", 1)
	west.as("quick").awaitCommitted("g", "events", 1)
	if got := west.as("quick").Committed("g", "theirs").At; got > 0 {
		t.Errorf("got offset %d in the shared topic, which is stable only up to 0", got)
	}
}

func TestTheLinkLeavesTheStandbysOwnAlone(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, nil, nil)
	east.addTenant("taken", "orders")
	west.addTenant("taken")
	east.addTenant("acme")
	east.Run("tenants alter acme 'principals=User:ops;User:auditor;User:app'")
	east.CreateTopic("prices", 1, -1)
	west.CreateTopic("prices", 1, -1)
	east.Run("tenants share prices --with acme")
	west.setUser("ops", "of-the-standby")
	west.Run("acls add --principal auditor --consumer --topic prices --group g")
	west.refuses(fmt.Sprintf("chancery links create east --source %s --credentials east --tenants '.*' --dry-run", east.secure), "another tenant has its name")
	west.linkTo(east, "--tenants '.*'")
	west.awaitOutput("tenants describe acme -o json", `"principals": "User:app"`, true)
	for _, text := range []string{
		"User:ops in principals", "User:auditor in principals", "this cluster has a user of that name", "here is not the source's", "another tenant has its name",
	} {
		west.awaitOutput("links describe east", text, true)
	}
	west.awaitOutput("tenants shares", "prices", false)
	west.as("taken").CreateTopic("orders", 1, -1)

	// A principal that the operator adds here still ends with the source's.
	west.Run("tenants alter acme 'principals=User:app;User:ops'")
	west.awaitOutput("links describe east", "User:ops in principals", false)
	east.Run("tenants alter acme principals=User:app")
	west.awaitOutput("tenants describe acme -o json", `"principals": "User:app"`, true)
}

func TestStoredKeysAreSecrets(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, map[string]string{"log.level": "debug"}, map[string]string{"log.level": "debug"})
	east.addTenant("acme")
	whole := report.TenantCopiesQuery{Copy: &report.CopyQuery{Whole: true}}
	east.setUser("viewer", "secret")
	east.Run("acls add --principal viewer --cluster --operation describe,describe-configs,alter")
	viewer := connectTo(t, east.secure, east.login("viewer", "secret")...)
	for name, c := range map[string]*linkSide{"anonymous": east.linkSide, "a tenant": east.as("acme"), "without AlterConfigs": viewer} {
		if _, err := report.TenantCopies.Get(wait.Context(t), c.Client, whole); errcode.Of(err) != errcode.ClusterAuthorizationFailed {
			t.Errorf("%s: got %v, want a refusal", name, err)
		}
	}
	link := connectTo(t, east.secure, east.login("link", linkPassword)...)
	key := wantReport(t, link.Client, report.TenantCopies, whole, errcode.None)[0].Copy.Users[0].Credentials[0].StoredKey
	if log := east.all.Log(); !strings.Contains(log, "stored keys read") {
		t.Errorf("the audit log lacks the request: %s", log)
	}
	west.copyAll(east)
	shown := west.Run("links describe east -o json") + west.Run("export") + west.all.Log() + east.all.Log()
	for _, form := range []string{base64.StdEncoding.EncodeToString(key), fmt.Sprintf("%x", key), strings.Trim(fmt.Sprintf("%d", key), "[]")} {
		if strings.Contains(shown, form) {
			t.Errorf("a stored key is shown as %s", form)
		}
	}

	everybody := kadm.NewACLs().Allow("User:*").AllowHosts("*").Clusters().Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternLiteral)
	_, err := east.AdminClient.CreateACLs(wait.Context(t), everybody)
	must(t, err)
	wantReport(t, link.Client, report.TenantCopies, whole, errcode.ClusterAuthorizationFailed)
	west.awaitOutput("links describe east", "anybody may change tenants", true)
}

func TestALinkNeedsTLSToCopyTenants(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, map[string]string{
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SECURE:SASL_PLAINTEXT,TENANTS:SASL_SSL",
	}, nil)
	properties := "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.username=link\nsasl.password=" + linkPassword
	must(t, os.WriteFile(filepath.Join(west.all.Dir(), "credentials", "east.properties"), []byte(properties), 0o600))
	west.refuses(fmt.Sprintf("chancery links create east --source %s --credentials east --tenants '.*'", east.secure), "needs TLS")
}

func TestATableIsTieredWhereTheStandbyHasAStore(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, withTiering(t), withTiering(t))
	east.addTenant("acme")
	east.Run("topics create @acme/table -p 1 cleanup.policy=compact remote.storage.enable=true local.retention.ms=1")
	east.Run("produce @acme/table -k a b")
	table := east.prefixOf("acme") + "table"
	east.AwaitTiered(table)
	north := startPlatform(t, "north", east.ca, map[string]string{"remote.log.storage.system.enable": "false", "balancer.interval.ms": "100"})
	north.saveCredentials("east", "link", linkPassword)
	for standby, want := range map[*platform]string{west: "compact true", north: "compact false"} {
		standby.linkTo(east, "--tenants '.*'")
		standby.awaitOutput("mirrors list", "table", true)
		standby.catchUp(east)
		if got := standby.TopicConfig(table, "cleanup.policy") + " " + standby.TopicConfig(table, "remote.storage.enable"); got != want {
			t.Errorf("got the policy and the tiering %q, want %q", got, want)
		}
	}
	west.AwaitTiered(table)
	north.awaitOutput("mirrors list -o json", "table_bytes", true)
	north.awaitOutput("links describe east", "stays on the disks", true)
}

func TestTheLinkTiersWhatTheSourceTiers(t *testing.T) {
	slots.Parallel(t)
	store := map[string]string{"remote.log.storage.system.enable": "true"}
	east, west := startPlatforms(t, store, store)
	east.addTenant("acme", "local")
	east.Run("topics create @acme/history -p 1 -c remote.storage.enable=true -c local.retention.ms=1h")
	west.copyAll(east)
	prefix := east.prefixOf("acme")
	got := []string{
		west.TopicConfig(prefix+"history", "remote.storage.enable"), west.TopicConfig(prefix+"history", "local.retention.ms"),
		west.TopicConfig(prefix+"local", "remote.storage.enable"),
	}
	if strings.Join(got, " ") != "true 3600000 false" {
		t.Errorf("got %q, want the source's tiering", got)
	}

	north := startPlatform(t, "north", east.ca, map[string]string{"remote.log.storage.system.enable": "false"})
	north.saveCredentials("east", "link", linkPassword)
	north.refuses(fmt.Sprintf("chancery links create east --source %s --credentials east --tenants '.*' --dry-run", east.secure), "no object store")
	north.linkTo(east, "--tenants '.*' -c remote.storage.enable=false")
	north.catchUp(east)
}

func TestAMissingPasswordOfTheOperatorsUserIsNamedUntilItIsSet(t *testing.T) {
	slots.Parallel(t)
	east, west := startPlatforms(t, nil, nil)
	east.addTenant("acme")
	east.Run("tenants alter acme principals=User:app")
	east.setUser("app", "secret")
	west.linkTo(east, "--tenants '.*'")
	const missing = "password of User:app"
	west.awaitOutput("links describe east", missing, true)
	west.setUser("app", "secret")
	west.awaitOutput("links describe east", missing, false)
}
