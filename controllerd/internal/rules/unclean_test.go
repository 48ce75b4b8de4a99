package rules

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/heartbeat"
	"chancery.example/chancery.git/services/kafka"
	"chancery.example/chancery.git/services/kafka/feature"
	"chancery.example/chancery.git/services/kafka/metarecord"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// comeback is a node that starts again with a log of partition a-0.
type comeback struct {
	node  int32
	epoch int32
	end   int64
	// newDir replaces its log directory, and emptied only the partition's directory.
	newDir, emptied bool
	// short ends below its high watermark.
	short, clean bool
	// old is a node of release 0.2, which reports no logs.
	old bool
}

func (w *world) beatWith(c comeback) {
	w.t.Helper()
	w.beat(c.node, func(req *kmsg.BrokerHeartbeatRequest) {
		if c.old {
			return
		}
		heartbeat.SetLogs(req, []heartbeat.Log{{
			TopicIDPartition: kafka.TopicIDPartition{TopicID: w.m.Image().TopicByName("a").ID}, LeaderEpoch: w.partition("a", 0).LeaderEpoch,
			LastEpoch: c.epoch, HighestEpoch: -1, EndOffset: c.end, Lost: c.newDir || c.emptied || c.short,
		}})
	})
}

func (w *world) comeBack(c comeback) {
	w.t.Helper()
	if c.newDir {
		w.dirs[c.node] = uuid.Random()
	}
	req := w.registration(c.node, "")
	if c.clean {
		req.PreviousBrokerEpoch = w.epochs[c.node]
	}
	w.epochs[c.node] = w.apply(w.m.RegisterBroker(req)).(*kmsg.BrokerRegistrationResponse).BrokerEpoch
	w.beatWith(c)
	w.beatWith(c)
	w.apply(w.m.AssignReplicasToDirs(&kmsg.AssignReplicasToDirsRequest{
		BrokerID: c.node, BrokerEpoch: w.epochs[c.node], Directories: []kmsg.AssignReplicasToDirsRequestDirectory{{
			ID: w.dirs[c.node], Topics: []kmsg.AssignReplicasToDirsRequestDirectoryTopic{{
				TopicID: w.m.Image().TopicByName("a").ID, Partitions: []kmsg.AssignReplicasToDirsRequestDirectoryTopicPartition{{}},
			}},
		}},
	}))
	w.beatWith(c)
}

// In each case nodes 3, 2 and 1 fail in this order, and the topic allows unclean elections.
func TestWhichLeadersAnElectionVouchesFor(t *testing.T) {
	wiped := comeback{node: 1, newDir: true}
	full := func(node int32) comeback { return comeback{node: node, end: 100} }
	allWiped := []comeback{wiped, {node: 2, emptied: true}, {node: 3, emptied: true}}
	restarts := func(node comeback) func(*world) {
		return func(w *world) {
			w.silence(node.node)
			w.comeBack(node)
		}
	}
	staysAlone := func(w *world) {
		w.outcomeFor("User:admin", &kmsg.AlterPartitionAssignmentsRequest{AllowReplicationFactorChange: true, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{
			Topic: "a", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: w.partition("a", 0).ISR}},
		}}})
		if p := w.partition("a", 0); len(p.Replicas) != 1 {
			w.t.Fatalf("got %+v, want only the leader", p)
		}
	}
	for name, c := range map[string]struct {
		minISR string
		back   []comeback
		// then happens before the leader has recovered.
		then        func(*world)
		plain, want bool
		// sudden fails the nodes before their next heartbeat. They may have taken and uploaded records all the same.
		sudden bool
	}{
		"all return":                         {minISR: "2", back: []comeback{full(1), full(2), full(3)}, want: true},
		"the last leader has not waited":     {minISR: "1", back: []comeback{full(1)}, want: true},
		"an eligible replica and a new disk": {minISR: "2", back: []comeback{wiped, full(2)}, want: true},
		"a stale replica":                    {minISR: "1", back: []comeback{full(3)}},
		"a stale replica that crashes again": {minISR: "1", back: []comeback{full(3)}, then: restarts(full(3))},
		"a stale replica that restarts":      {minISR: "1", back: []comeback{full(3)}, then: restarts(comeback{node: 3, end: 100, clean: true})},
		"a stale replica that stays alone":   {minISR: "1", back: []comeback{full(3)}, then: staysAlone},
		"the last leader crashes again":      {minISR: "1", back: []comeback{full(1)}, then: restarts(full(1)), want: true},
		"the last leader restarts":           {minISR: "1", back: []comeback{full(1)}, then: restarts(comeback{node: 1, end: 100, clean: true}), want: true},
		"the last leader stays alone":        {minISR: "1", back: []comeback{full(1)}, then: staysAlone, want: true},
		"the last leader then loses its disk": {minISR: "1", back: []comeback{full(1)}, then: func(w *world) {
			restarts(wiped)(w)
			w.comeBack(full(3))
		}},
		"a stale replica and a new disk":   {minISR: "1", back: []comeback{wiped, full(2), full(3)}},
		"stale replicas and a short log":   {minISR: "1", back: []comeback{{node: 1, end: 90, short: true}, full(2), full(3)}},
		"the last leader has an empty log": {minISR: "1", back: []comeback{{node: 1}}, want: true},
		"a stale replica has an empty log": {minISR: "1", back: []comeback{{node: 3}}},
		"all disks are new":                {minISR: "1", back: allWiped},
		"all disks and the topic are new":  {minISR: "1", back: allWiped, sudden: true},
		"the topic is not tiered":          {minISR: "1", back: []comeback{full(1)}, plain: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, map[string]string{"min.insync.replicas": c.minISR, "unclean.leader.election.enable": "true"})
			w.up(1, 2, 3)
			w.mustCreate(assigned("a", []int32{1, 2, 3}))
			w.apply(Decision{Records: []metarecord.Record{&metarecord.ConfigRecord{
				ResourceType: int8(metadata.ResourceTopic), ResourceName: "a", Name: remoteStorageEnable, Value: new(strconv.FormatBool(!c.plain)),
			}}})
			if c.sudden {
				w.advance(time.Minute)
				w.fence()
			} else {
				w.silence(3)
				w.silence(2)
				w.silence(1)
			}
			for _, node := range c.back {
				w.comeBack(node)
			}
			if c.then != nil {
				c.then(w)
			}
			p := w.partition("a", 0)
			if !p.RecoveringUnclean || p.Leader == metadata.NoLeader || slices.Contains(p.LastKnownELR, p.Leader) != c.want {
				t.Fatalf("got %+v, want a recovering leader, vouched for: %t", p, c.want)
			}
			w.alterISR("a", 0, nil, p.Leader)
			p = w.partition("a", 0)
			if p.RecoveringUnclean || len(p.LastKnownELR) > 0 {
				t.Errorf("after the recovery: got %+v, want no trace of it", p)
			}
		})
	}
}

// In each case nodes 3, 2 and 1 fail in this order, so that 1 is the last leader, and some return.
func TestElectionAfterOutage(t *testing.T) {
	const none = metadata.NoLeader
	short := func(node int32, end int64) comeback { return comeback{node: node, end: end, short: true, clean: true} }
	wiped := comeback{node: 1, newDir: true}
	full := func(node int32) comeback { return comeback{node: node, end: 100} }
	for name, c := range map[string]struct {
		minISR                          string
		alone, unclean, noELR, failover bool
		back                            []comeback
		// forced is who an operator's unclean election chooses, if want is none.
		want, forced int32
	}{
		"the empty disk returns first":        {minISR: "2", back: []comeback{wiped, full(2)}, want: 2},
		"the empty disk returns last":         {minISR: "2", back: []comeback{full(2), wiped}, want: 2},
		"another controller takes over":       {minISR: "2", failover: true, back: []comeback{full(2), wiped, full(3)}, want: 2},
		"only the empty disk returns":         {minISR: "1", back: []comeback{wiped}, want: none, forced: 1},
		"one that is down may have more":      {minISR: "1", back: []comeback{wiped, full(3)}, want: none, forced: 3},
		"the longest log":                     {minISR: "1", back: []comeback{wiped, full(2), {node: 3, end: 101}}, want: 3},
		"the latest epoch":                    {minISR: "1", back: []comeback{wiped, {node: 2, end: 200}, {node: 3, epoch: 1, end: 101}}, want: 3},
		"all records have expired":            {minISR: "1", back: []comeback{wiped, {node: 2, epoch: 1, end: 9}, {node: 3, epoch: -1, end: 99}}, want: 3},
		"the last leader lost its tail":       {minISR: "2", back: []comeback{full(2), {node: 1, end: 90}}, want: 2},
		"a short log waits":                   {minISR: "1", back: []comeback{short(1, 90), full(2)}, want: none, forced: 2},
		"a short log and an eligible one":     {minISR: "2", back: []comeback{short(1, 90), {node: 2, end: 100, clean: true}}, want: 2},
		"a short log and stale ones":          {minISR: "1", back: []comeback{short(1, 101), full(2), full(3)}, want: 1},
		"a short log without the ELR":         {minISR: "1", noELR: true, back: []comeback{short(1, 90), full(2), full(3)}, want: 2},
		"all logs are short":                  {minISR: "2", back: []comeback{short(1, 70), short(2, 80), short(3, 90)}, want: 3},
		"the only log is short":               {minISR: "1", alone: true, back: []comeback{short(1, 90)}, want: 1},
		"the last leader is intact":           {minISR: "2", back: []comeback{full(2), full(1)}, want: 1},
		"the last leader alone":               {minISR: "1", back: []comeback{full(1)}, want: 1},
		"a partition's directory was removed": {minISR: "2", back: []comeback{{node: 1, emptied: true, clean: true}, full(2)}, want: 2},
		"a log directory was removed":         {minISR: "2", back: []comeback{{node: 1, newDir: true, clean: true, old: true}, full(2)}, want: 2},
		"the sole member of the ISR":          {minISR: "1", noELR: true, back: []comeback{wiped, full(2), full(3)}, want: 2},
		"unclean elections skip it":           {minISR: "1", unclean: true, back: []comeback{wiped, full(3)}, want: 3},
		"unclean elections take the lagging":  {minISR: "1", unclean: true, back: []comeback{{node: 3}}, want: 3},
		"the only replica":                    {minISR: "1", alone: true, back: []comeback{wiped}, want: 1},
		"the only replica, without the ELR":   {minISR: "1", alone: true, noELR: true, back: []comeback{wiped}, want: 1},
		"the only replica, of 0.2":            {minISR: "1", alone: true, back: []comeback{{node: 1, newDir: true, old: true}}, want: 1},
		"all disks are new":                   {minISR: "2", back: []comeback{wiped, {node: 2, newDir: true}, {node: 3, newDir: true}}, want: 1},
		"nodes of 0.2": {minISR: "1", want: 2,
			back: []comeback{{node: 1, newDir: true, old: true}, {node: 2, old: true}, {node: 3, old: true}}},
	} {
		t.Run(name, func(t *testing.T) {
			properties := map[string]string{"min.insync.replicas": c.minISR}
			if c.unclean {
				properties["unclean.leader.election.enable"] = "true"
			}
			w := newWorld(t, properties)
			if c.noELR {
				w.apply(Decision{Records: []metarecord.Record{&metarecord.FeatureLevelRecord{Name: feature.EligibleLeaderReplicasVersion}}})
			}
			w.up(1, 2, 3)
			replicas := []int32{1, 2, 3}
			if c.alone {
				replicas = replicas[:1]
			}
			w.mustCreate(assigned("a", replicas))
			w.silence(3)
			w.silence(2)
			w.silence(1)
			for _, node := range c.back {
				w.comeBack(node)
				if c.failover {
					w.m.Reset(w.m.Image(), w.loader.NextOffset(), w.now)
				}
			}
			w.advance(time.Second)
			for _, node := range c.back {
				w.beatWith(node)
			}
			if got := w.partition("a", 0); got.Leader != c.want {
				t.Fatalf("got %+v, want leader %d", got, c.want)
			}
			if c.want != none {
				return
			}
			w.apply(w.m.ElectLeaders(&kmsg.ElectLeadersRequest{Version: 2, ElectionType: electionTypeUnclean, TimeoutMillis: 1}))
			if got := w.partition("a", 0); got.Leader != c.forced {
				t.Fatalf("after an unclean election: got %+v, want leader %d", got, c.forced)
			}
		})
	}
}

func TestANodeThatGoesBeforeItHasAPartitionLosesItsDirectory(t *testing.T) {
	for name, goes := range map[string]func(*world){
		"it is fenced": func(w *world) {
			w.advance(time.Minute)
			w.fence()
		},
		"it starts again": func(w *world) {
			w.advance(time.Minute)
			w.apply(w.m.RegisterBroker(w.registration(1, "")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			w.up(1)
			w.mustCreate(assigned("older", []int32{1}))
			w.beat(1, func(*kmsg.BrokerHeartbeatRequest) {})
			w.mustCreate(assigned("newer", []int32{1}))
			goes(w)
			for topic, want := range map[string]uuid.UUID{"older": w.dirs[1], "newer": uuid.UnassignedDir} {
				if got := directoryOf(w.partition(topic, 0), 1); got != want {
					t.Errorf("%s: got the directory %s, want %s", topic, got, want)
				}
			}
		})
	}
}
