package e2e_test

import (
	"context"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
)

func TestQuotaCommandsOfTheManual(t *testing.T) {
	t.Parallel()
	binary := testkit.Binary(t)
	all := testkit.StartAll(t, testkit.AllOptions{Properties: map[string]string{"quota.scope": "cluster"}})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	adm := admin(t, []string{all.Bootstrap})
	createTopics(ctx, t, adm, 1, 1, nil, "orders")
	producer := newClient(t, []string{all.Bootstrap}, kgo.ClientID("importer"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	produceAndRun := func(records int, heading, want string) {
		command := testkit.ManualCommands(t, "docs/quotas.md", heading)[0]
		await(ctx, t, command+" to print "+want, func() (bool, error) {
			for range records {
				if err := producer.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: make([]byte, 500_000)}).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			out, err := exec.CommandContext(ctx, binary, append(strings.Fields(command)[1:], "--admin", all.Admin)...).CombinedOutput()
			if err != nil {
				t.Fatalf("%s: %v: %s", command, err, out)
			}
			t.Logf("%s", out)
			return regexp.MustCompile(want).Match(out), nil
		})
	}
	produceAndRun(3, "Dry run", `client-id="importer" +all `)
	results, err := adm.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id"}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1 << 20}},
	}})
	if err != nil || results[0].Err != nil {
		t.Fatalf("setting the quota: got %v and %+v, want no error", err, results)
	}
	// The cluster rate has been to the allocator and back.
	produceAndRun(1, "Why am I throttled?", `client-id="importer" +producer_byte_rate +client-id=<default> +1048576 +[1-9]\d+ +[1-9]\d+ +\d+ +\d+ ms`)
}
