package promises

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/ports"
	"chancery.example/chancery.git/services/testkit/wait"
)

// cluster is chancery all of one binary, which also runs the commands.
type cluster struct {
	// places are the addresses and the directory, by the variables that command lines have for them.
	places map[string]string
	// prefixes has the name of each tenant that has ever existed, by its prefix.
	prefixes       map[string]string
	operator, acme *kgo.Client
}

func startCluster(t *testing.T, binary string) *cluster {
	dir := t.TempDir()
	c := &cluster{places: map[string]string{"HOME": dir}, prefixes: map[string]string{}}
	for _, name := range []string{"SERVER", "ACME", "ADMIN", "REGISTRY"} {
		c.places[name] = testkit.FreeAddress(t)
	}
	testkit.Must(t, os.Symlink(binary, filepath.Join(dir, "chancery")))
	properties := testkit.IgnoringDiskUsage(testkit.CommandProperties())
	maps.Copy(properties, map[string]string{
		"listeners":                      fmt.Sprintf("PLAINTEXT://%s,ACME://%s", c.places["SERVER"], c.places["ACME"]),
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT", "tenant.listener.names": "ACME",
		"admin.listeners": c.places["ADMIN"], "schema.registry.listeners": c.places["REGISTRY"], "console.listeners": "",
		"remote.log.storage.system.enable": "true", "rlmm.config.remote.log.metadata.topic.num.partitions": "1",
	})
	server := exec.CommandContext(t.Context(), binary, "all", "--data", filepath.Join(dir, "data"))
	for key, value := range properties {
		server.Args = append(server.Args, "--set", key+"="+value)
	}
	var log bytes.Buffer
	server.Stderr = &log
	out, err := server.StdoutPipe()
	testkit.Must(t, err)
	testkit.Must(t, server.Start())
	t.Cleanup(func() {
		_ = server.Wait() // The end of the test has killed it.
		if t.Failed() {
			t.Logf("the log of %s:\n%s", binary, &log)
		}
	})
	_, err = ports.Announced(out)
	testkit.Must(t, err)
	run(t, binary, "tenants", "create", "acme", "listeners=ACME", "super.users=User:ANONYMOUS", "-b", c.places["SERVER"])
	c.operator = testkit.NewClient(t, kgo.SeedBrokers(c.places["SERVER"]), kgo.MetadataMinAge(10*time.Millisecond))
	c.acme = testkit.NewClient(t, kgo.SeedBrokers(c.places["ACME"]))
	return c
}

// play returns the outcome of each line, except those that a version lacks.
func (c *cluster) play(t *testing.T, lines []*line) map[*line]outcome {
	outcomes := map[*line]outcome{}
	before := c.state(t)
	for _, l := range lines {
		var stdout, stderr strings.Builder
		shell := exec.CommandContext(wait.Context(t), "sh", "-ec", l.text)
		shell.Dir = c.places["HOME"]
		shell.Env = []string{"PATH=" + shell.Dir + ":" + os.Getenv("PATH"), "TZ=UTC", "CHANCERY_BOOTSTRAP_SERVER=" + c.places["SERVER"]}
		for name, place := range c.places {
			shell.Env = append(shell.Env, name+"="+place)
		}
		shell.Stdout = &stdout
		shell.Stderr = &stderr
		shell.WaitDelay = 10 * time.Second
		if err := shell.Run(); shell.ProcessState.ExitCode() < 0 {
			t.Fatalf("%s: %v\n%s", l.text, err, &stderr)
		}
		after := c.state(t)
		outcomes[l] = outcome{
			exitCode: shell.ProcessState.ExitCode(),
			output:   flatten(c.generalize(stdout.String()), l.varies),
			changes:  slices.Concat(onlyIn(before, after, "removes "), onlyIn(after, before, "adds ")),
			messages: stderr.String(),
		}
		before = after
	}
	return outcomes
}

// randomID matches a value that is a random UUID in Kafka's form. Its ninth and last characters have fixed bits.
var randomID = regexp.MustCompile(`(["=])[\w-]{8}[Q-T][\w-]{12}[AQgw]("|$)`)

// generalize replaces what is particular to this cluster: a place by $SERVER or the like, a tenant's prefix by (acme), and ids.
func (c *cluster) generalize(text string) string {
	for name, place := range c.places {
		text = strings.ReplaceAll(text, place, "$"+name)
	}
	for prefix, name := range c.prefixes {
		text = strings.ReplaceAll(text, prefix, "("+name+")")
	}
	return randomID.ReplaceAllString(text, "${1}ID$2")
}

// state describes what the cluster holds, without the help of the commands that are judged.
func (c *cluster) state(t *testing.T) []string {
	facts := slices.Concat(c.tenants(t), topics(t, c.operator), groups(t, c.operator), access(t, c.operator))
	for _, fact := range access(t, c.acme) {
		facts = append(facts, "acme's "+fact)
	}
	for i, fact := range facts {
		facts[i] = c.generalize(fact)
	}
	slices.Sort(facts)
	return facts
}

func (c *cluster) tenants(t *testing.T) (facts []string) {
	resp, err := http.Get("http://" + c.places["ADMIN"] + "/tenants")
	testkit.Must(t, err)
	defer resp.Body.Close()
	var all []struct {
		Name    string
		Configs map[string]string
	}
	testkit.Must(t, json.NewDecoder(resp.Body).Decode(&all))
	for _, tenant := range all {
		c.prefixes[tenant.Configs["prefix"]] = tenant.Name
		facts = append(facts, "tenant "+tenant.Name)
		for key, value := range tenant.Configs {
			facts = append(facts, fmt.Sprintf("tenant %s %s=%s", tenant.Name, key, value))
		}
	}
	return facts
}

// topics asks the one broker directly, because kadm may answer from cached metadata.
func topics(t *testing.T, client *kgo.Client) (facts []string) {
	const earliest, latest = -2, -1
	ctx := wait.Context(t)
	broker := client.SeedBrokers()[0]
	offsetAt := func(topic string, partition int32, timestamp int64) int64 {
		req := kmsg.NewPtrListOffsetsRequest()
		req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{
			{Partition: partition, CurrentLeaderEpoch: -1, Timestamp: timestamp},
		}}}
		resp, err := req.RequestWith(ctx, broker)
		testkit.Must(t, err)
		return resp.Topics[0].Partitions[0].Offset
	}
	metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, broker)
	testkit.Must(t, err)
	var names []string
	for _, topic := range metadata.Topics {
		name := *topic.Topic
		if topic.IsInternal || strings.HasPrefix(name, "__") {
			continue
		}
		names = append(names, name)
		for _, p := range topic.Partitions {
			start := offsetAt(name, p.Partition, earliest)
			end := offsetAt(name, p.Partition, latest)
			facts = append(facts, fmt.Sprintf("partition %s:%d with offsets %d to %d", name, p.Partition, start, end))
		}
	}
	described, err := kadm.NewClient(client).DescribeTopicConfigs(ctx, names...)
	testkit.Must(t, err)
	for _, topic := range described {
		testkit.Must(t, topic.Err)
		for _, config := range topic.Configs {
			if config.Source == kmsg.ConfigSourceDynamicTopicConfig {
				facts = append(facts, fmt.Sprintf("topic %s %s=%s", topic.Name, config.Key, config.MaybeValue()))
			}
		}
	}
	return facts
}

func groups(t *testing.T, client *kgo.Client) (facts []string) {
	ctx := wait.Context(t)
	admin := kadm.NewClient(client)
	listed, err := admin.ListGroups(ctx)
	testkit.Must(t, err)
	for _, group := range listed.Groups() {
		if strings.HasPrefix(group, "chancery-copy-") { // The name is random, and the offsets appear after the command has ended.
			continue
		}
		offsets, err := admin.FetchOffsets(ctx, group)
		testkit.Must(t, err)
		offsets.Each(func(o kadm.OffsetResponse) {
			facts = append(facts, fmt.Sprintf("group %s at %d of %s:%d", group, o.At, o.Topic, o.Partition))
		})
	}
	return facts
}

// access describes the ACLs, quotas and users that a client sees.
func access(t *testing.T, client *kgo.Client) (facts []string) {
	ctx := wait.Context(t)
	admin := kadm.NewClient(client)
	every := kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Operations().Allow().AllowHosts().Deny().DenyHosts()
	results, err := admin.DescribeACLs(ctx, every)
	testkit.Must(t, err)
	for _, result := range results {
		testkit.Must(t, result.Err)
		for _, rule := range result.Described {
			facts = append(facts, fmt.Sprint("ACL ", rule))
		}
	}
	allQuotas := kmsg.NewPtrDescribeClientQuotasRequest()
	tenant.AskForAll(&allQuotas.UnknownTags)
	quotas, err := allQuotas.RequestWith(ctx, client)
	testkit.Must(t, err)
	testkit.Must(t, kerr.ErrorForCode(quotas.ErrorCode))
	for _, quota := range quotas.Entries {
		var entity kadm.ClientQuotaEntity
		for _, part := range quota.Entity {
			entity = append(entity, kadm.ClientQuotaEntityComponent{Type: part.Type, Name: part.Name})
		}
		for _, value := range quota.Values {
			facts = append(facts, fmt.Sprintf("quota %v %v", entity, kadm.ClientQuotaValue{Key: value.Key, Value: value.Value}))
		}
	}
	allUsers := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	tenant.AskForAll(&allUsers.UnknownTags)
	users, err := allUsers.RequestWith(ctx, client)
	testkit.Must(t, err)
	testkit.Must(t, kerr.ErrorForCode(users.ErrorCode))
	for _, user := range users.Results {
		for _, c := range user.CredentialInfos {
			credential := kadm.CredInfo{Mechanism: kadm.ScramMechanism(c.Mechanism), Iterations: c.Iterations}
			facts = append(facts, fmt.Sprintf("user %s %v", user.User, credential))
		}
	}
	return facts
}
