package e2e_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/tiered"
	"chancery.example/chancery.git/services/testkit/wait"
)

// damageBatch changes the last byte of the batch that begins at an offset, in a node's first segment of a topic.
func damageBatch(o *testkit.Operator, node, topic string, offset, next int64) {
	o.T.Helper()
	name := filepath.Join(replicaDir(o, node, topic), "00000000000000000000.log")
	data, err := os.ReadFile(name)
	if err != nil {
		o.T.Fatal(err)
	}
	for at := 0; at < len(data); {
		base := int64(binary.BigEndian.Uint64(data[at:]))
		size := 12 + int(binary.BigEndian.Uint32(data[at+8:]))
		at += size
		if offset <= base && base < next {
			data[at-1] ^= 1
		}
	}
	if err := os.WriteFile(name, data, 0o644); err != nil {
		o.T.Fatal(err)
	}
}

// Offsets 20 to 29 are damaged on the leader alone, and 40 to 49 on both replicas.
func TestDamagedRecordsRunbook(t *testing.T) {
	slots.Parallel(t)
	const page = "docs/runbooks/damaged-records.md"
	o := testkit.StartOperator(t, testkit.PlaygroundOptions{Controllers: 1, Storage: 2, Coordinators: 1, Gateways: 1, NoNodePorts: true,
		Properties: map[string]string{"min.insync.replicas": "1"}})
	adm := kadm.NewClient(testkit.ClientOf(t, o.Bootstrap))
	testkit.CreateTopics(t.Context(), t, adm, 1, 2, nil, "orders")
	for from := int64(0); from < 60; from += 10 {
		tiered.Fill(t, o.Bootstrap, "orders", 0, from, from+10)
	}
	for _, node := range []string{"storage-1", "storage-2"} {
		o.Stop(node)
		damageBatch(o, node, "orders", 40, 50)
		if node == "storage-1" {
			damageBatch(o, node, "orders", 20, 30)
		}
		o.Restart(node)
		testkit.AwaitInSync(t, adm, "orders")
	}
	if got, err := o.Try("gateway-1", "chancery consume orders -o name --timeout 3s -b gateway:9092"); err == nil {
		t.Fatalf("consume succeeds with %q, want a failure at the damage", got)
	}
	giveUp := testkit.ManualCommands(t, page, "Discard the offsets")
	wait.Until(t, "a finding with the lost offsets", func() error {
		got, _ := o.Try("gateway-1", testkit.ManualCommands(t, page, "Find the offsets")[0])
		if want := "log.accepted.losses+=orders:0:40-49"; !strings.Contains(got, want) {
			return fmt.Errorf("diagnose says %s, want %q", got, want)
		}
		return nil
	})
	testkit.AwaitProbe(t, o.AdminOf("storage-1")+"/readyz", "no intact copy")
	o.Run("gateway-1", giveUp[0])
	for _, node := range []string{"storage-1", "storage-2"} {
		testkit.AwaitProbe(t, o.AdminOf(node)+"/metrics", `damage="records",log_directory="`+filepath.Dir(replicaDir(o, node, "orders"))+`"} 1`)
	}
	o.Run("gateway-1", giveUp[1])
	got, err := o.Try("gateway-1", "chancery consume orders -o name -b gateway:9092")
	if err != nil || strings.Count(got, "orders:0@") != 50 || strings.Contains(got, "@45") {
		t.Errorf("got %s, %v, want all offsets but 40 to 49", got, err)
	}
}

// The only replica loses most of a segment, and has a flipped bit in the next.
func TestDamagedSegmentsAreRestoredFromTheRemoteTier(t *testing.T) {
	slots.Parallel(t)
	a := testkit.StartAll(t, testkit.AllOptions{Properties: tiered.Properties()})
	b := []string{a.Bootstrap}
	tiered.CreateTopic(t, b, "kept", 1, 1, map[string]*string{"local.retention.ms": new("86400000")})
	tiered.Fill(t, b, "kept", 0, 0, 2500)
	tiered.AwaitOffset(t, b, "kept", 0, tiered.LatestTiered, 1900)
	var segments []string
	err := filepath.WalkDir(a.Dir(), func(path string, _ os.DirEntry, err error) error {
		if filepath.Base(filepath.Dir(path)) == "kept-0" && filepath.Ext(path) == ".log" {
			segments = append(segments, path)
		}
		return err
	})
	if err != nil || len(segments) < 3 {
		t.Fatalf("got segments %v, %v, want at least three", segments, err)
	}
	data, err := os.ReadFile(segments[1])
	if err != nil {
		t.Fatal(err)
	}
	data[len(data)/2] ^= 1
	if err := errors.Join(os.Truncate(segments[0], 1000), os.WriteFile(segments[1], data, 0o644)); err != nil {
		t.Fatal(err)
	}
	tiered.ReadFrom(t, b, "kept", 0, 0, 2500)
}
