//go:build jvm

package jvm

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

const (
	groupsTool        = "org.apache.kafka.tools.GroupsCommand"
	shareGroupsTool   = "org.apache.kafka.tools.consumer.group.ShareGroupCommand"
	clientMetricsTool = "org.apache.kafka.tools.ClientMetricsCommand"
	tokensTool        = "org.apache.kafka.tools.DelegationTokenCommand"
	aclTool           = "org.apache.kafka.tools.AclCommand"
)

// busyTenant is a cluster in which tenant acme runs every kind of group. All of them read its own topic "orders" or one that is
// shared with it: globex's "feed" as "lines", and the operator's "rates" as "prices".
type busyTenant struct {
	operator, tenant string
	// login has the arguments with which the operator logs in, which delegation tokens need.
	login string
	// stored puts the prefixes in place of @acme/ and @globex/.
	stored *strings.Replacer
}

func startBusyTenant(t *testing.T, k *tools) busyTenant {
	c := busyTenant{operator: testkit.FreeAddress(t), tenant: testkit.FreeAddress(t)}
	other := testkit.FreeAddress(t)
	sasl := testkit.FreeAddress(t)
	properties := testkit.CommandProperties()
	maps.Copy(properties, map[string]string{
		"listeners":                      fmt.Sprintf("PLAINTEXT://%s,ACME://%s,GLOBEX://%s,SASL://%s", c.operator, c.tenant, other, sasl),
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT,GLOBEX:PLAINTEXT,SASL:SASL_PLAINTEXT",
		"tenant.listener.names":          "ACME,GLOBEX", "super.users": "User:ANONYMOUS;User:root",
		"sasl.enabled.mechanisms": "SCRAM-SHA-512", "delegation.token.secret.key": "a secret that is long enough for a key",
		"group.consumer.heartbeat.interval.ms": "500", "group.consumer.min.heartbeat.interval.ms": "500",
		"group.streams.heartbeat.interval.ms": "500", "group.streams.min.heartbeat.interval.ms": "500",
	})
	testkit.StartAll(t, testkit.AllOptions{Properties: properties})
	shell := testkit.NewShell(t, c.operator)
	shell.Env = append(shell.Env, "ACME="+c.tenant, "GLOBEX="+other, "SASL="+sasl)
	c.login = "--bootstrap-server " + sasl + " --command-config " + filepath.Join(shell.Dir, "root")
	shell.MustRun(`set -e
chancery tenants create acme listeners=ACME super.users=User:ANONYMOUS
chancery tenants create globex listeners=GLOBEX super.users=User:ANONYMOUS
chancery topics create rates -p 1; chancery produce rates a
chancery topics create feed -p 1 -b $GLOBEX; chancery produce feed a -b $GLOBEX
chancery topics create orders counts -p 1 -b $ACME; chancery produce orders a -b $ACME
chancery tenants share @globex/feed --with acme --as lines
chancery tenants share rates --with acme --as prices
chancery configs set group jobs share.auto.offset.reset=earliest -b $ACME
echo secret > password
chancery users set shop < password -b $ACME
chancery users set root < password
printf '%s\n' security.protocol=SASL_PLAINTEXT sasl.mechanism=SCRAM-SHA-512 \
  'sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="root" password="secret";' > root
chancery tokens create --owner User:@acme/shop --command-config root -b $SASL
chancery acls add --principal shop --consumer --topic orders --group classic -b $ACME
chancery acls add --principal audit --operation read --topic rates
chancery quotas set --user shop producer_byte_rate=1MiB -b $ACME`)
	prefix := func(tenant, topic string) string {
		return strings.TrimSuffix(shell.Run("chancery topics list @"+tenant+"/"+topic+" -o name"), topic+"\n")
	}
	c.stored = strings.NewReplacer("@acme/", prefix("acme", "orders"), "@globex/", prefix("globex", "feed"))

	k.run(t, "", clientMetricsTool, "--bootstrap-server", c.tenant, "--alter", "--name", "all", "--interval", "3600000").ok()
	streams := k.start(t, "WordCount", c.tenant, "streams", t.TempDir(), "streams", "1")
	worker := startConnect(t, k, c.tenant,
		"config.storage.replication.factor=1", "offset.storage.replication.factor=1", "status.storage.replication.factor=1")
	c.consume(t, kgo.ConsumerGroup("classic"))
	c.consume(t, kgo.ConsumerGroup("consumer"), kgo.ServerSideBalancer())
	c.consume(t, kgo.ShareGroup("jobs"))
	producer := testkit.NewClient(t, kgo.SeedBrokers(c.tenant), kgo.TransactionalID("open"), kgo.TransactionTimeout(stateTime))
	testkit.Must(t, producer.BeginTransaction())
	testkit.Must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "counts"}).FirstErr())
	worker.put(t, "printer", `{"connector.class": "Connect$Printer", "topics": "orders,lines"}`)
	worker.awaitLine(t, `^read a`)
	streams.awaitLine(t, `^state RUNNING`)
	tenant := admin(t, c.tenant)
	wait.For(t, "an offset of the streams group", func() bool {
		offsets, _ := tenant.FetchOffsets(t.Context(), "streams")
		_, committed := offsets.Lookup("lines", 0)
		return committed
	})
	return c
}

// consume keeps a member of a group running, which has read and committed the record of each topic.
func (c busyTenant) consume(t *testing.T, options ...kgo.Opt) {
	client := testkit.NewClient(t, append(options, kgo.SeedBrokers(c.tenant), kgo.ConsumeTopics("orders", "lines", "prices"))...)
	for read := 0; read < 3; {
		fetches := client.PollFetches(t.Context())
		testkit.Must(t, fetches.Err())
		read += fetches.NumRecords()
	}
	if client.OptValue(kgo.ConsumerGroup) != "" {
		testkit.Must(t, client.CommitUncommittedOffsets(t.Context()))
	}
}

// The scripts look up the names in one answer with their next request, and many print only an exception if that fails.
func TestScriptsDescribeTenants(t *testing.T) {
	k := installTools(t)
	c := startBusyTenant(t, k)
	rows := func(group string, topics ...string) (patterns []string) {
		for _, topic := range topics {
			patterns = append(patterns, `^@acme/`+group+` +`+topic+` +0 `)
		}
		return patterns
	}
	read := []string{"@acme/orders", "@globex/feed", "rates"}
	for _, step := range []struct {
		tool, args string
		says       []string
	}{
		{groupsTool, "--list", []string{
			`^@acme/classic +Classic +consumer`, `^@acme/consumer +Consumer`, `^@acme/jobs +Share`, `^@acme/streams +Streams`, `^@acme/workers +Classic +connect`,
		}},
		{consumerGroupsTool, "--list --state --type", []string{`^@acme/classic .*Stable`, `^@acme/consumer .*Stable`, `^@acme/connect-printer `}},
		{consumerGroupsTool, "--describe --all-groups", slices.Concat(
			rows("classic", read...), rows("consumer", read...), rows("connect-printer", read[:2]...),
		)},
		{consumerGroupsTool, "--describe --all-groups --offsets --verbose", rows("classic", read...)},
		{consumerGroupsTool, "--describe --all-groups --members --verbose", []string{`^@acme/classic .*@globex/feed:0`, `^@acme/consumer .*@globex/feed:0`}},
		{consumerGroupsTool, "--describe --all-groups --state --verbose", []string{`^@acme/classic .*Stable`}},
		{shareGroupsTool, "--list --state", []string{`^@acme/jobs +Stable`}},
		{shareGroupsTool, "--describe --all-groups --offsets --verbose", rows("jobs", read...)},
		{shareGroupsTool, "--describe --all-groups --members --verbose", []string{`^@acme/jobs .*@globex/feed:0`}},
		{shareGroupsTool, "--describe --all-groups --state", []string{`^@acme/jobs .*Stable`}},
		{streamsGroupsTool, "--list --state", []string{`^@acme/streams +Stable`}},
		{streamsGroupsTool, "--describe --all-groups --offsets --verbose", rows("streams", "@globex/feed")},
		{streamsGroupsTool, "--describe --all-groups --members --verbose", []string{`^@acme/streams .*ACTIVE`}},
		{streamsGroupsTool, "--describe --all-groups --state", []string{`^@acme/streams .*Stable`}},
		{streamsGroupsTool, "--describe --group @acme/streams --topology", []string{`@globex/feed`}},
		{transactionsTool, "list", []string{`^@acme/open\s.*Ongoing`, `^@acme/streams-`}},
		{transactionsTool, "describe --transactional-id @acme/open", []string{`@acme/counts-0`}},
		{transactionsTool, "describe-producers --topic @acme/counts --partition 0", []string{`^\d+\s`}},
		{transactionsTool, "find-hanging --broker-id 1", []string{`^Topic`}},
		{topicsTool, "--list", []string{`^@acme/orders$`, `^@globex/feed$`, `^rates$`}},
		{topicsTool, "--describe", []string{`Topic: @acme/streams-words-seen-changelog\s+Partition: 0`}},
		{getOffsetsTool, "", []string{`^@globex/feed:0:1$`}},
		{logDirsTool, "--describe", []string{`"@acme/orders-0"`}},
		{reassignTool, "--list", []string{`No partition reassignments`}},
		{configsTool, "--describe --entity-type topics", []string{`topic @acme/connect-configs are`}},
		{configsTool, "--describe --entity-type groups", []string{`group @acme/jobs are:\s+share.auto.offset.reset=earliest`}},
		{configsTool, "--describe --entity-type users", nil},
		{configsTool, "--describe --entity-type users --entity-name @acme/shop", []string{`'@acme/shop' are producer_byte_rate`, `'@acme/shop' are SCRAM`}},
		{configsTool, "--describe --entity-type clients", nil},
		{configsTool, "--describe --entity-type ips", nil},
		{configsTool, "--describe --entity-type brokers --all", []string{`num.partitions=`}},
		{configsTool, "--describe --entity-type client-metrics", []string{`@acme/all`}},
		{clientMetricsTool, "--list", []string{`^@acme/all$`}},
		{clientMetricsTool, "--describe", []string{`@acme/all`}},
		{aclTool, "--list", []string{`name=rates`}},
		{featureTool, "describe", []string{`metadata.version`}},
		{metadataQuorumTool, "describe --status", []string{`LeaderId`}},
	} {
		line := c.stored.Replace(step.args)
		t.Run(step.tool[strings.LastIndex(step.tool, ".")+1:]+" "+step.args, func(t *testing.T) {
			got := k.run(t, "", step.tool, append([]string{"--bootstrap-server", c.operator}, strings.Fields(line)...)...)
			got.ok().never(`Exception`, `(?i)^error`, c.stored.Replace(`@acme/(lines|prices)`), `[ ,;](orders|lines|prices)[ :]`)
			for _, pattern := range step.says {
				got.says(c.stored.Replace(pattern))
			}
		})
	}

	owner := c.stored.Replace("User:@acme/shop")
	k.run(t, "", tokensTool, strings.Fields(c.login+" --describe --owner-principal "+owner)...).ok().says(owner + ` +User:root`)

	// The tenant keeps its own names, and lists its own ACLs.
	for _, step := range [][3]string{
		{aclTool, "--list --principal User:shop", `name=orders`},
		{consumerGroupsTool, "--describe --all-groups", `^classic +lines +0 `},
		{shareGroupsTool, "--describe --all-groups --members --verbose", `^jobs .*lines:0`},
		{streamsGroupsTool, "--describe --all-groups --offsets", `^streams +lines +0 `},
	} {
		got := k.run(t, "", step[0], append([]string{"--bootstrap-server", c.tenant}, strings.Fields(step[1])...)...)
		got.ok().says(step[2]).never(`Exception`, `feed`, c.stored.Replace(`@acme/`))
	}
}
