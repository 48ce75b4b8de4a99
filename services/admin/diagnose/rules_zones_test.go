package diagnose

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/report"
)

func TestZoneRules(t *testing.T) {
	var f *facts
	crosses := func(purpose report.ZonePurpose, zone, peer string, rate float64) {
		f.zoneFlows = append(f.zoneFlows, report.ZoneFlow{Topic: "orders", Purpose: purpose, Zone: zone, PeerZone: peer, BytesPerSecond: rate})
	}
	relay := func(value string) {
		if value != "" {
			f.configs["orders"] = []kafkaadmin.Config{{Name: relayKey, Value: &value}}
		}
		crosses(report.ZoneProduce, "a", "b", 3<<20)
		crosses(report.ZoneReplication, "a", "b", 6<<20)
	}
	const gatewayOfC, tieringOfC = 4, 5
	// Each key has one line for each finding.
	for want, change := range map[string]func(){
		`(nothing crosses){0}`:      func() {},
		`(a little replication){0}`: func() { relay("false"); f.zoneFlows = f.zoneFlows[1:] },
		`(a little consuming){0}`:   func() { crosses(report.ZoneConsume, "c", "a", 1000) },
		`(a move){0}`:               func() { crosses(report.ZoneMove, "c", "a", 1<<30) },
		`.*fetch.in.zone.enable.*`:  func() { crosses(report.ZoneConsume, "c", "a", 1000); f.Topics = []string{"orders"} },
		`.*no replica in zone "c".*1 MiB/s.*`: func() {
			crosses(report.ZoneConsume, "c", "a", 1<<20)
			f.topics[0].Partitions[3].Replicas = []int32{1, 2}
		},
		`.*zone "c" are out of sync.*`:                       func() { crosses(report.ZoneConsume, "c", "a", 1<<20); f.topics[0].Partitions[3].ISR = []int32{1, 2} },
		`.*"d" has a gateway, but no storage.*`:              func() { crosses(report.ZoneConsume, "d", "a", 1<<20) },
		`.*trafficDistribution.*`:                            func() { crosses(report.ZoneClient, "a", "c", 1<<20) },
		`1 zone without a gateway.*\n.*"c" has no gateway.*`: func() { crosses(report.ZoneClient, "a", "c", 1<<20); f.services[gatewayOfC].Fenced = true },
		`.*"c" has no tiering instance for the copies.*`:     func() { crosses(report.ZoneCopy, "a", "c", 1<<20); f.services[tieringOfC].Fenced = true },
		`.*"c" has no tiering instance for the reads.*`:      func() { crosses(report.ZoneColdRead, "c", "a", 1<<20); f.services[tieringOfC].Fenced = true },
		`.*zone "c" leave the reads to others.*`:             func() { crosses(report.ZoneColdRead, "c", "a", 1<<20) },
		`Share groups.*`:                                     func() { crosses(report.ZoneShare, "c", "a", 1<<20) },
		`1 instance without a zone.*tiering instance 2.*`: func() {
			f.services[tieringOfC].Rack = ""
			f.usesTiering = true
		},
		`1 topic that the relay .*9 MiB/s.*orders relay.enable=true.*`: func() { relay("") },
		`1 topic whose records bypass the relay.*`:                     func() { relay("true") },
	} {
		f = busy()
		f.services = nil
		for i, zone := range []string{"a", "b", "c"} {
			f.nodes[i].Rack = zone
			f.services = append(f.services, report.Service{Kind: gatewayKind, ID: int32(i), Rack: zone}, report.Service{Kind: tieringKind, ID: int32(i), Rack: zone})
		}
		change()
		var lines []string
		for _, x := range judge(f) {
			if x.Check == "cross-zone" && x.Severity == Info {
				lines = append(lines, fmt.Sprintf("%s: %s %v %s %v", x.Summary, x.Cause, x.Proof, x.Next, x.Commands))
			}
		}
		if got := strings.Join(lines, "\n"); !regexp.MustCompile("^" + want + "$").MatchString(got) {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	}
}

func TestRelayInTrouble(t *testing.T) {
	for want, state := range map[string]report.Relay{
		"":                                    {},
		"1 instance whose relay is suspended": {Suspended: "timeout"},
		"1 instance that cannot delete the relay's objects":        {Undeleted: "denied"},
		"1 instance whose relay leaves old versions in the bucket": {KeptVersions: "denied"},
	} {
		f := busy()
		got := ""
		f.relays = []report.Relay{state}
		for _, x := range judge(f) {
			if x.Check == "relay" && x.Severity == Warning {
				got += x.Summary
			}
		}
		if got != want {
			t.Errorf("%+v: got the warning %q, want %q", state, got, want)
		}
	}
}
