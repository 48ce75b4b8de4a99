package e2e_test

import (
	"context"
	"errors"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/e2e/clients"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

func TestQuotaCommandsOfTheManual(t *testing.T) {
	slots.Parallel(t)
	binary := testkit.Binary(t)
	all := testkit.StartAll(t, testkit.AllOptions{Properties: map[string]string{"quota.scope": "cluster"}})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	adm := testkit.AdminOf(t, []string{all.Bootstrap})
	testkit.CreateTopics(ctx, t, adm, 1, 1, nil, "orders")
	producer := testkit.ClientOf(t, []string{all.Bootstrap}, kgo.ClientID("importer"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	produce := func(ctx context.Context, bytes int) error {
		return producer.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: make([]byte, bytes)}).FirstErr()
	}
	produceAndRun := func(records int, heading, want string) {
		command := testkit.ManualCommands(t, "docs/tasks/quotas.md", heading)[0]
		wait.Within(ctx, t, command+" to print "+want, func() (bool, error) {
			for range records {
				if err := produce(ctx, 500_000); err != nil {
					t.Fatal(err)
				}
			}
			for _, via := range []string{"--admin=" + all.Admin, "--bootstrap-server=" + all.Bootstrap} {
				out, err := exec.CommandContext(ctx, binary, append(strings.Fields(command)[1:], via)...).CombinedOutput()
				if err != nil {
					t.Fatalf("%s %s: %v: %s", command, via, err, out)
				}
				t.Logf("%s", out)
				if !regexp.MustCompile(want).Match(out) {
					return false, nil
				}
			}
			return true, nil
		})
	}
	produceAndRun(3, "Dry run", `client-id="importer" +all `)
	results, err := adm.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id"}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1 << 20}},
	}})
	if err != nil || results[0].Err != nil {
		t.Fatalf("setting the quota: got %v and %+v, want no error", err, results)
	}
	// The cluster rate has been to the allocator and back. It is that of the last report alone, so the client must go on writing
	// while the commands run.
	writing, stop := context.WithCancel(ctx)
	var writer sync.WaitGroup
	defer writer.Wait()
	defer stop()
	writer.Go(func() {
		for writing.Err() == nil {
			if err := produce(writing, 50_000); err != nil && writing.Err() == nil {
				t.Error(err)
				return
			}
		}
	})
	produceAndRun(0, "Why am I throttled?", `client-id="importer" +producer_byte_rate +client-id=<default> +1.0MiB/s +[1-9]\S+/s +[1-9]\S+/s +\d+ +\d+ ms`)
}

// TestQuotasMakeNoDuplicates: kafka-go opens a connection for each partition, ignores throttle times, and sends a batch again when
// it gets no response. Here its batches are worth 6 s of the quota, and it waits for 2 s.
func TestQuotasMakeNoDuplicates(t *testing.T) {
	slots.Parallel(t)
	const partitions, records, recordBytes, bytesPerSecond = 12, 600, 1000, 100_000
	for _, scope := range []string{"broker", "cluster"} {
		t.Run(scope, func(t *testing.T) {
			slots.Parallel(t)
			p := testkit.StartPlayground(t, testkit.PlaygroundOptions{
				Storage: 1, Gateways: 1, Controllers: 1, Coordinators: 1, NoNodePorts: true,
				Properties: map[string]string{"quota.scope": scope, "quota.window.num": "2"},
			})
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			adm := testkit.AdminOf(t, p.Bootstrap)
			testkit.CreateTopics(ctx, t, adm, partitions, 1, nil, "t")
			results, err := adm.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
				Entity: kadm.ClientQuotaEntity{{Type: "client-id"}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: bytesPerSecond}},
			}})
			if err != nil || results[0].Err != nil {
				t.Fatalf("setting the quota: got %v and %+v, want no error", err, results)
			}
			dialer := clients.KafkaGoDialer(p.Bootstrap)
			transport := &kafka.Transport{ClientID: "importer", TLS: dialer.TLS, SASL: dialer.SASLMechanism}
			defer transport.CloseIdleConnections()
			w := &kafka.Writer{
				Addr: kafka.TCP(p.Bootstrap...), Transport: transport, Topic: "t", RequiredAcks: kafka.RequireAll,
				BatchSize: records / partitions, WriteTimeout: 2 * time.Second,
			}
			messages := slices.Repeat([]kafka.Message{{Value: make([]byte, recordBytes)}}, records)
			if err := errors.Join(w.WriteMessages(ctx, messages...), w.Close()); err != nil {
				t.Fatal(err)
			}
			var stored int64
			for _, end := range endOffsets(ctx, t, adm, "t") {
				stored += end
			}
			if stored != records {
				t.Errorf("got %d records in the log, want %d", stored, records)
			}
		})
	}
}

func TestTenantCommandsByBothWays(t *testing.T) {
	slots.Parallel(t)
	all := testkit.StartAll(t, testkit.AllOptions{})
	for _, via := range []string{"--admin=" + all.Admin, "--bootstrap-server=" + all.Bootstrap} {
		for _, step := range []struct {
			command string
			exit    int
			want    string
		}{
			{"list --json", 0, `^\[\]\n$`},
			{"create acme max.topics=5 max.groups=7", 0, `(?s)^name +acme\n.*max.topics +5\n$`},
			{"create acme", 1, `exists already`},
			{"alter acme max.topics=x", 1, `expected a whole number`},
			{"alter acme action=delete", 1, `cannot set "action"`},
			{"alter acme max.topics", 2, `is not KEY=VALUE`},
			{"alter acme max.topics= --json", 0, `^{"Name":"acme","Topics":0,"Partitions":0,"Configs":{"cluster.id":"[\w-]+","max.groups":"7","prefix":"_t\w+-"}}\n$`},
			{"describe acme -o json", 0, `^{\s+"name": "acme",\s+"topics": 0,\s+"partitions": 0,\s+"configs": {`},
			{"list -o name", 0, `^acme\n$`},
			{"usage acme", 0, `acme +max.groups +0 +7 +0%\n`},
			{"usage acne", 1, `there is no tenant "acne"`},
			{"bill acme --csv", 0, `^day,tenant,`},
			{"bill --from yesterday", 2, `expected YYYY-MM-DD`},
			{"delete acme", 0, `acme +deleted`},
			{"describe acme", 1, `there is no tenant "acme"`},
		} {
			c := exec.Command(testkit.Binary(t), strings.Fields("tenants "+step.command+" "+via)...)
			if out, _ := c.CombinedOutput(); c.ProcessState.ExitCode() != step.exit || !regexp.MustCompile(step.want).Match(out) {
				t.Errorf("tenants %s %s: got %q and exit code %d, want %s and %d", step.command, via, out, c.ProcessState.ExitCode(), step.want, step.exit)
			}
		}
	}
}
