package diagnose

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/balance"
	"chancery.example/chancery.git/services/extensions/report"
)

var orders0 = topicPartition{Topic: "orders"}

// busy is a healthy cluster with the things that a careless rule would take for faults.
func busy() *facts {
	f := &facts{
		Options: Options{OlderThan: DefaultOlderThan}, reports: true, now: time.Unix(1000, 0),
		throttles: []report.Throttle{{Quota: "producer_byte_rate", Limit: 1e6, Entity: "user=<default>", LastThrottled: time.Unix(900, 0)}, {}},
		nodes:     []kafkaadmin.Node{{ID: 1}, {ID: 2}, {ID: 3}, {ID: 4, Fenced: true}},
		topics:    []kafkaadmin.Topic{{Name: "orders"}},
		configs:   map[string][]kafkaadmin.Config{"orders": {{Name: "min.insync.replicas", Value: new("2")}}},
		services:  []report.Service{{Kind: "gateway", Fenced: true, Avoided: true}, {Kind: "coordinator"}, {Kind: "tiering instance"}},
		ackWaits:  []report.AckWait{{Leader: 1, Follower: 2, Appends: 3, MeanWaitMs: 900, PendingMs: 40}},
		loads:     []report.PartitionLoad{{TopicPartition: orders0, Leader: 1, Rates: report.Rates{BytesInPerSecond: 1 << 30}, TopicShare: 0.4}},
		tiers:     []report.TierState{{TopicPartition: orders0, CopyLagSegments: 2, Failures: 1, Reason: "being copied"}},
		refusals: []report.Refusal{
			{TopicPartition: orders0, Error: "NOT_ENOUGH_REPLICAS", Count: 99}, {TopicPartition: orders0, Error: "MESSAGE_TOO_LARGE", Count: 1},
			{TopicPartition: orders0, Error: "KAFKA_STORAGE_ERROR", Count: 99, Node: 1},
		},
		groups: []report.GroupLag{{Group: "billing", State: "Stable", Members: 2, Topics: []report.TopicLag{
			{Topic: "orders", Backlog: report.Backlog{Records: 1000, Seconds: 4, StalledSeconds: 4, Blocked: 9}},
			{Topic: "old", Unsubscribed: true, Backlog: report.Backlog{Records: 5, Seconds: 1e6, StalledSeconds: 1e6, Expired: 7}},
		}}},
	}
	for i := range int32(8) {
		f.topics[0].Partitions = append(f.topics[0].Partitions, kafkaadmin.Partition{
			TopicPartition: kafkaadmin.TopicPartition{Topic: "orders", Partition: i}, Leader: 1, Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2, 3},
		})
	}
	for _, n := range f.nodes[:3] {
		small := kafkaadmin.LogDir{Node: n.ID, Path: "/small", TotalBytes: new(int64(100 << 30)), FreeBytes: new(int64(90 << 30))}
		f.dirs = append(f.dirs, small, kafkaadmin.LogDir{Node: n.ID, Path: "/data", TotalBytes: new(int64(2 << 40)), FreeBytes: new(int64(60 << 30))})
	}
	return f
}

func TestRules(t *testing.T) {
	var f *facts
	var p *kafkaadmin.Partition
	var g *report.GroupLag
	behind := func(l report.ReplicaLag) {
		l.TopicPartition = orders0
		l.Follower = 3
		l.Records = 6000
		p.ISR = p.ISR[:2]
		f.replicas = []report.ReplicaLag{l}
	}
	stall := func() {
		g.Topics[0].Seconds = 900
		g.Topics[0].StalledSeconds = 600
	}
	open := func(hanging bool, timeoutMs int32) {
		f.tiers = nil
		f.transactions = []transaction{{
			report.OpenTransaction{TopicPartition: orders0, ProducerID: 7, StartOffset: 42, AgeSeconds: 600}, hanging,
			&kafkaadmin.Transaction{ID: "checkout", TimeoutMs: timeoutMs},
		}}
	}
	// Each key has one line for each finding.
	for want, change := range map[string]func(){
		`(healthy){0}`:       func() {},
		`(only metadata){0}`: func() { *f = facts{Options: f.Options, topics: f.topics} },
		`(an older leader){0}`: func() {
			g.Topics[0].Unknown = 1
			f.Groups = []string{"billing"}
			f.refusals = nil
		},
		`warning The object store does not encrypt.*Remove the line rsm.config.sse.*`: func() {
			f.stores = []report.Store{{Instance: 1, Unencrypted: "a test object was stored without it"}}
		},
		`warning The object store is full.*QuotaExceeded.*`: func() { f.stores = []report.Store{{Instance: 1, Full: "QuotaExceeded"}} },
		`warning The object store may be full.*InternalError.*`: func() {
			f.stores = []report.Store{{Instance: 1, Full: report.UploadsKeepFailing + ": InternalError"}}
		},
		`warning The last recovery point keeps.*--discard-recovery-points.*`: func() {
			f.recovery = []report.RecoveryState{{IntervalMs: 60_000, StoreFull: true, Newest: f.now}}
		},
		`warning An unfinished recovery point keeps.*--discard-recovery-points.*`: func() {
			f.recovery = []report.RecoveryState{{IntervalMs: 60_000, StoreFull: true}}
		},
		`warning .*cannot be deleted.*4 segments.*AccessDenied.*`: func() {
			f.tiers = []report.TierState{{TopicPartition: orders0, DeleteLagSegments: 4, Failures: 3, CannotDelete: true, Failure: "AccessDenied"}}
		},
		`warning .*cannot be restored.*a damaged mark.*`: func() { f.recovery = []report.RecoveryState{{Unrestorable: "a damaged mark"}} },
		`warning 8 partitions under-replicated: Node 3 is down.*and 3 more.*`: func() {
			f.nodes[2].Fenced = true
			for _, p := range f.partitions {
				p.ISR = p.ISR[:2]
			}
		},
		`critical .*Without nodes 2, 3 .*\nwarning .*Node 2 is up.*\nwarning .*directory of node 3.*`: func() {
			p.ISR = p.ISR[:1]
			p.OfflineReplicas = []int32{3}
		},
		`critical .*Every replica is down.*node 4.*`: func() {
			p.Leader = -1
			p.Replicas = []int32{4}
		},
		`critical .*Only out-of-sync.*loses records.*`: func() {
			p.Leader = -1
			p.Replicas = []int32{4, 1}
		},
		`warning .*catching up.*in about 1m0s.*`:   func() { behind(report.ReplicaLag{CopiedPerSecond: 150, ProducedPerSecond: 50}) },
		`warning .*more slowly.*never in sync.*`:   func() { behind(report.ReplicaLag{CopiedPerSecond: 50, ProducedPerSecond: 150}) },
		`warning .*cannot fetch.*"refused\\x1b".*`: func() { behind(report.ReplicaLag{Failure: "refused\x1b"}) },
		`warning .*does not fetch.*40s ago.*`:      func() { behind(report.ReplicaLag{LastFetchSeconds: 40}) },
		`info 1 partition being moved.*`: func() {
			behind(report.ReplicaLag{Throttled: true})
			p.AddingReplicas = []int32{3}
		},
		`warning 1 partition not getting to new nodes.*more slowly.*`: func() {
			behind(report.ReplicaLag{CopiedPerSecond: 50, ProducedPerSecond: 150})
			p.AddingReplicas = []int32{3}
		},
		`warning 1 partition not moving on.*Node 3 truncates.*2m10s.*`: func() {
			behind(report.ReplicaLag{StalledSeconds: 130, Truncating: true, Throttled: true})
			p.AddingReplicas = []int32{3}
		},
		`warning 1 partition not moving on.*Node 3 copies nothing.*\nwarning .*under-replicated.*no progress.*`: func() {
			behind(report.ReplicaLag{StalledSeconds: 130})
		},
		`warning .*Node 3 is catching up.*`: func() { behind(report.ReplicaLag{StalledSeconds: 110}) },
		`warning 1 partition not moving on.*Node 3 copies nothing.*3m0s.*`: func() {
			behind(report.ReplicaLag{ProducedPerSecond: 150, StalledSeconds: 170})
			p.AddingReplicas = []int32{3}
			f.balancer.Running = []balance.Running{{Move: balance.Move{Topic: "orders", From: []int32{1, 2}, To: []int32{1, 3}}, StalledSeconds: 180}}
		},
		`warning 1 partition with all replicas in one rack.*orders:0: replicas 1, 2 are in rack a.*`: func() {
			f.nodes[0].Rack = "a"
			f.nodes[1].Rack = "a"
			f.nodes[2].Rack = "b"
			p.Replicas = p.Replicas[:2]
			p.ISR = p.ISR[:2]
		},
		`(the other rack is down){0}`: func() {
			f.nodes[0].Rack = "a"
			f.nodes[1].Rack = "a"
			f.nodes[2].Rack = "a"
			f.nodes[3].Rack = "b"
		},
		`warning The balancer cannot empty a leaving node.*rack c.*2 partitions, such as orders-0.*\ninfo .*by hand.*`: func() {
			f.balancer.Obstacles = []balance.Obstacle{
				{Goal: balance.Drain, Lack: balance.LackRack, Text: "add a node to rack c", Partitions: 2, Examples: []string{"orders-0"}},
				{Goal: balance.Even, Lack: balance.Waiting, Text: "node 4 is restarting"}, {Goal: balance.Racks, Lack: balance.Pinned, Text: "placed by hand"},
			}
		},
		`warning Repairs are waiting.*is advise.*3 moves of 1 KiB would rebuild.*\ninfo The nodes are unevenly loaded.*`: func() {
			f.balancer.Mode = balance.Advise
			f.balancer.Planned = []balance.Total{{Goal: balance.Rebuild, Moves: 3, Waiting: 3, Bytes: 1024}, {Goal: balance.Even, Moves: 1, Waiting: 1}}
		},
		`(an imbalance that has not lasted yet){0}`: func() {
			f.balancer.Mode = balance.Full
			f.balancer.Planned = []balance.Total{{Goal: balance.Even, Moves: 1, Waiting: 1}}
		},
		`warning .*Node 2 is in the ISR.*8s.*`: func() { f.ackWaits[0].PendingMs = 8000 },
		`warning 1 node not answering.*node 3.*`: func() {
			f.dirs = f.dirs[:4]
			f.unanswered = []string{"node 3"}
		},
		`warning .*does not answer.*coordinator 1.*`: func() { f.unanswered = []string{"coordinator 1 did not answer in time"} },
		`warning 1 link down.*work of gateway 7.*gateway 7 cannot reach node 3.*`: func() {
			f.dirs = f.dirs[:4]
			f.unanswered = []string{"node 3"}
			f.paths = []report.Path{{From: "gateway 7", To: "node 3", State: report.PathDown, Avoided: "gateway 7"}}
		},
		`critical 1 range .*node 2: UNSUPPORTED_VERSION.*Bring those copies back.*only if they are gone for good.*`: func() {
			f.damages = []report.Damage{{Node: 1, EndOffset: 9, NoCopy: true, Failure: "node 2: UNSUPPORTED_VERSION"}}
		},
		`critical 2 partitions whose last copy.*a:1: node 2 had the last copy.*`: func() {
			f.truncations = []report.Truncation{
				{TopicPartition: topicPartition{Topic: "a"}, Node: 2, All: true},
				{TopicPartition: topicPartition{Topic: "a"}, Node: 3, All: true},
				{TopicPartition: topicPartition{Topic: "a", Partition: 1}, Node: 2, All: true},
			}
		},
		`warning 1 link down.*work of gateway 0.*`: func() {
			f.paths = []report.Path{{From: "gateway 0", To: "node 3", State: report.PathDown, Avoided: "gateway 0"}}
		},
		`warning 1 link down.*\nwarning .*Node 3 cannot reach the leader.*`: func() {
			p.ISR = p.ISR[:2]
			f.paths = []report.Path{{From: "node 3", To: "node 1", State: report.PathDown}}
		},
		`warning 1 link down.*\nwarning 1 range.*\nwarning .*Node 3 cannot reach the leader.*\nwarning .*not tiered.*`: func() {
			p.ISR = p.ISR[:2]
			f.paths = []report.Path{{From: "node 3", To: "node 1", State: report.PathDown}}
			f.damages = []report.Damage{{TopicPartition: topicPartition(p.TopicPartition), Node: 2, EndOffset: 1}}
		},
		`warning .*tenant=acme has nearly reached a limit on its stored bytes.*`: func() {
			f.throttles[0] = report.Throttle{Quota: "nearly.full.byte.rate", Entity: "tenant=acme", LastThrottled: f.now}
		},
		`warning 1 tiering instance without the object store.*`: func() {
			f.paths = []report.Path{{From: "tiering instance 1", To: report.ObjectStore, State: report.PathDown}}
		},
		`info 1 link working again.*`:                         func() { f.paths = []report.Path{{From: "node 3", To: "node 1", State: report.PathOnProbation}} },
		`warning 1 gateway missing.*gateway 0 is fenced.*`:    func() { f.services[0].Avoided = false },
		`warning 1 disk nearly full.*1 GiB.*`:                 func() { f.dirs[1].FreeBytes = new(int64(1 << 30)) },
		`critical 1 disk full.*\ncritical .*leader, node 1.*`: func() { f.fullDisks = []report.FullDisk{{Node: 1}} },
		`critical 1 disk full.*/small.*\ncritical .*\nwarning 1 disk nearly full.*/data.*`: func() {
			f.fullDisks = []report.FullDisk{{Node: 1, Path: "/small"}}
			f.dirs[1].FreeBytes = new(int64(1 << 30))
		},
		`warning .*larger than the topic allows.*`: func() { f.refusals[1].Count = 10 },
		`warning .*producer_byte_rate=1000000, which is set on user=<default>.*`: func() {
			f.throttles[0].LastThrottled = f.now
			f.throttles[0].ClusterRate = 9e5
		},
		`info .*90% of a topic with 8.*`:                    func() { f.loads[0].TopicShare = 0.9 },
		`warning .*does not advance.*unchanged for 10m0s.*`: stall,
		`info .*no members.*`:                               func() { stall(); g.Members = 0 },
		`warning .*no members.*`: func() {
			stall()
			g.Members = 0
			f.Groups = []string{"billing"}
			f.refusals = nil
		},
		`warning .*max.message.bytes of __consumer_offsets.*2000000 bytes.*`: func() { g.RefusedAssignmentBytes = 2_000_000 },
		`warning .*rebalance.*"app at 10.0.0.7".*`: func() {
			stall()
			g.State = "PreparingRebalance"
			g.WaitingFor = []string{"app at 10.0.0.7"}
		},
		`info 1 group behind: The group has no members at the moment.*`: func() {
			g.Topics[0].Seconds = 1e6
			g.Members = 0
			g.State = "Empty"
		},
		`(a short delay at 1 % of the limit){0}`: func() {
			f.throttles[0].LastThrottled = f.now
			f.throttles[0].Rate = 1e4
			f.throttles[0].ThrottleMs = 3
		},
		`info Clients were delayed after a burst.*well below.*`: func() {
			f.throttles[0].LastThrottled = f.now.Add(-30 * time.Second)
			f.throttles[0].Rate = 1e4
			f.throttles[0].ThrottleMs = 2000
		},
		`warning Clients are throttled.*delayed by 50s.*`: func() {
			f.throttles[0].LastThrottled = f.now.Add(-30 * time.Second)
			f.throttles[0].ThrottleMs = 50_000
		},
		`info 1 group behind: .*replaying.*`: func() { g.Topics[0].Seconds = 1e6 },
		`info .*in one partition.*orders:2 .*`: func() {
			g.Topics[0].Seconds = 900
			g.Topics[0].Partitions = []report.PartitionLag{2: {Partition: 2, Backlog: report.Backlog{Records: 990}}}
		},
		`warning 1 tenant near max.acls.*acme: 80 of 100.*usage acme.*\nwarning 1 tenant at max.local.bytes.*globex: 2 KiB of 1 KiB.*`: func() {
			f.tenantUsage = []report.Usage{
				{Tenant: "acme", Key: "max.acls", Used: 80, Limit: 100}, {Tenant: "acme", Key: "max.users", Used: 79, Limit: 100},
				{Tenant: "acme", Key: "request.rate", Used: 9, Limit: 9, Unit: "count/s"}, {Tenant: "acme", Key: "max.connections", Used: 9},
				{Tenant: "globex", Key: "max.local.bytes", Used: 2048, Limit: 1024, Unit: "bytes"},
			}
		},
		`info .*7 offsets deleted unread.*`: func() { g.Topics[0].Expired = 7 },
		`critical .*--start-offset 42 --topic orders.*\nwarning 1 group standing still.*producer 7.*`: func() { open(true, 0) },
		`critical .*cannot write the markers.*`:                                                       func() { open(false, 60_000) },
		`info .*terminate checkout.*`:                                                                 func() { open(false, 900_000) },
		`warning 1 partition in an object store that this cluster does not own.*take-over.*`: func() {
			f.tiers[0].NotOwner = "it was restored"
		},
		`warning 1 partition with remote segments, although tiering is off.*`: func() { f.tiers[0].Reason = report.UntieredReason },
		`warning 1 partition not tiered.*__remote_log_metadata.*`: func() {
			f.tiers[0].CopyLagSegments = 1
			f.tiers[0].Failures = 3
		},
		`warning 1 partition not tiered.*node 2 is full in about 1m0s.*`: func() {
			f.tiers[0].StoreUnavailable = true
			f.dirs[3].Replicas = []kafkaadmin.Replica{{TopicPartition: p.TopicPartition}}
		},
	} {
		f = busy()
		p = &f.topics[0].Partitions[0]
		g = &f.groups[0]
		change()
		var lines []string
		for _, x := range judge(f) {
			lines = append(lines, fmt.Sprintf("%s %s: %s %v %s %v", x.Severity, x.Summary, x.Cause, x.Proof, x.Next, x.Commands))
		}
		if got := strings.Join(lines, "\n"); !regexp.MustCompile("^" + want + "$").MatchString(got) {
			t.Errorf("got\n%s\nwant\n%s", got, want)
		}
	}
}

func TestNamesStayTextInCommands(t *testing.T) {
	for name, want := range map[string]string{
		"billing": "[chancery x billing]", "a $(b) it's": `[chancery x 'a $(b) it'\''s']`, "--all": "[chancery x -- --all]", "": "[chancery x '']",
		"two\nlines": "[]", "\u202ereversed": "[]",
	} {
		if got := fmt.Sprint(command("x", name)); got != want {
			t.Errorf("%q: got %s, want %s", name, got, want)
		}
	}
}

func TestAnOverduePointHidesNoBlockedDeletion(t *testing.T) {
	c := &findings{byCause: map[[2]string]*draft{}}
	checkRecovery(&facts{recovery: []report.RecoveryState{{AtomicAgeSeconds: 1, Failure: report.CannotDelete}}}, c)
	if len(c.all) != 2 {
		t.Errorf("got %d findings, want one for the age and one for the deletions", len(c.all))
	}
}

func TestRatesHaveTheUnitOfTheirQuota(t *testing.T) {
	for quota, want := range map[string]string{
		"producer_byte_rate":       "2 KiB/s",
		"nearly.full.byte.rate":    "2 KiB/s",
		"request_percentage":       "2048% of a thread's time",
		"controller_mutation_rate": "2048.0 partitions/s",
		"request.rate":             "2048 requests/s",
	} {
		if got := quotaRateText(quota, 2048); got != want {
			t.Errorf("%s: got %q, want %q", quota, got, want)
		}
	}
}
