package cli_test

import (
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

// The source has more partitions than one group's bookmark holds, and enough bytes for several transactions.
func TestCopySurvivesKills(t *testing.T) {
	t.Parallel()
	const records, keys = 40_000, 1000
	options := testkit.AllOptions{Properties: testkit.CommandProperties()}
	source := testkit.StartAll(t, options)
	target := testkit.StartAll(t, options)
	shell := testkit.NewShell(t, source.Bootstrap)
	expect(t, shell, fmt.Sprintf(`chancery topics create t -p 200 && chancery topics create t -p 5 -b %s && `+
		`seq %d | awk '{printf "%%d:%%d %%02000d\n", $1 %% %d, $1, 0}' | chancery produce t --key-separator : -z lz4`, target.Bootstrap, records, keys), "t:0")
	client, err := kgo.NewClient(kgo.SeedBrokers(target.Bootstrap))
	check(t, err)
	defer client.Close()
	written := func() (offsets int64) {
		ends, err := kadm.NewClient(client).ListEndOffsets(t.Context(), "t")
		check(t, err)
		ends.Each(func(o kadm.ListedOffset) { offsets += o.Offset })
		return offsets
	}

	args := []string{"topics", "copy", "t", "--to-bootstrap-server", target.Bootstrap, "--execute"}
	random := rand.New(rand.NewPCG(1, 2))
	killed := 0
	for range 6 {
		run := exec.Command(testkit.Binary(t), args...)
		until := written() + 1 + random.Int64N(records/3)
		run.Env = shell.Env
		check(t, run.Start())
		ended := make(chan error, 1)
		go func() { ended <- run.Wait() }()
		wait.For(t, "the copy to advance", func() bool { return len(ended) > 0 || written() >= until })
		run.Process.Kill()
		if <-ended != nil && !run.ProcessState.Exited() {
			killed++
		}
	}
	if killed == 0 {
		t.Fatal("every run ended before it could be killed")
	}
	expect(t, shell, "chancery "+strings.Join(args, " ")+" && echo finished", "finished")

	last := map[string]int{}
	home := map[string]int32{}
	copied := 0
	// The last commit's markers may still be on their way.
	wait.Until(t, "the last transaction to end", func() error {
		stable, err := kadm.NewClient(client).ListCommittedOffsets(t.Context(), "t")
		var offsets int64
		stable.Each(func(o kadm.ListedOffset) { offsets += o.Offset })
		if err == nil && offsets != written() {
			err = fmt.Errorf("%d offsets are stable", offsets)
		}
		return err
	})
	_, err = browse.Scan(t.Context(), client, browse.Query{Topic: "t"}, func(r *browse.Record) error {
		key := string(r.Key)
		n, _ := strconv.Atoi(strings.Fields(string(r.Value[:10]))[0])
		if p, seen := home[key]; seen && (p != r.Partition || n != last[key]+keys) {
			return fmt.Errorf("key %s: got %d in partition %d, want %d in partition %d", key, n, r.Partition, last[key]+keys, p)
		}
		last[key] = n
		home[key] = r.Partition
		copied++
		return nil
	})
	if err != nil || copied != records {
		t.Errorf("after %d kills: got %d records and %v, want %d", killed, copied, err, records)
	}
}

func TestCopiesWithOtherOptionsSendEachRecordOnce(t *testing.T) {
	t.Parallel()
	shell := testkit.NewShell(t, testkit.StartAll(t, testkit.AllOptions{Properties: testkit.CommandProperties()}).Bootstrap)
	expect(t, shell, "chancery topics create a b other && chancery produce a r0 r1 r2 r3 r4 && chancery produce other x0 x1", "other:0")
	for _, step := range [][2]string{
		{"a b --grep r1", "Copied 1 record."}, {"a b --from 3 --to 4", "Copied 1 record."}, {"other b", "Copied 2 records."},
		{"a b", "Copied 3 records."}, {"a b --from start", "Nothing is new"}, {"a b --grep r4 --again", "Copied 1 record."},
	} {
		expect(t, shell, "chancery topics copy --execute "+step[0], step[1])
	}
	expect(t, shell, "chancery consume b -o value | xargs", "r1 r3 x0 x1 r0 r2 r4 r4")
}

func TestACopyWithAGapFails(t *testing.T) {
	t.Parallel()
	all := testkit.StartAll(t, testkit.AllOptions{Properties: testkit.CommandProperties()})
	shell := testkit.NewShell(t, all.Bootstrap)
	const run = "chancery topics copy orders archive --create --grep keep --execute"
	expect(t, shell, "chancery produce orders --create keep1 && "+run, "Copied 1 record")

	// What a run has read and left out is no gap.
	expect(t, shell, "chancery produce orders other && "+run, "Nothing is new")
	expect(t, shell, "chancery topics trim orders --before 2 --execute && chancery produce orders keep2 && "+run, "Copied 1 record")

	expect(t, shell, "chancery produce orders keep3 keep4 && chancery topics trim orders --before 4 --execute", "orders:0")
	for range 2 {
		expect(t, shell, run+"; echo exit $?", "Add --partial to go on without them\nexit 1")
	}
	expect(t, shell, run+" --partial", "the copy lacks 1 offset")
	expect(t, shell, run+" && chancery consume archive -o value", "keep1\nkeep2\nkeep4\n")

	// A gap is accepted for good, even if nothing follows it.
	expect(t, shell, "chancery produce orders keep5 && chancery topics trim orders --before 6 --execute && "+run+" --partial", "the copy lacks 1 offset")
	expect(t, shell, "chancery produce orders keep6 && "+run, "Copied 1 record")
}
