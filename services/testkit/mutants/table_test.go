package mutants

// mutant is a small bug that would hurt users.
type mutant struct {
	name string
	// The file has the text old exactly once, and the mutant has new in its place.
	file, old, new string
	// tests are tried in this order until one fails, so the cheapest comes first.
	tests []selection
	// life, if set, must fail as well.
	life life
}

// selection is the tests of a package whose names match a pattern. An empty pattern matches all.
type selection struct{ dir, pattern string }

// life is a file of steps in the lifetime test's testdata, and the rule that a mutant must break there.
type life struct{ steps, rule string }

const (
	cleaner   = "storaged/internal/cleaner"
	filter    = "services/kafka/compaction"
	log       = "storaged/internal/log"
	node      = "storaged/internal/node"
	partition = "storaged/internal/partition"
	group     = "coordinatord/internal/group"
	keeper    = "tiering/internal/keeper"
	points    = "tiering/internal/points"
	rules     = "controllerd/internal/rules"
	turns     = "services/quota/fairqueue"
	acls      = "services/e2e/acl"
)

func mutants() []mutant {
	removals := life{"removals.txt", "a record is kept that must go"}
	return append(compactionMutants(), []mutant{
		{
			name:  "cleaner-does-nothing",
			file:  cleaner + "/choose.go",
			old:   "if !c.due() {",
			new:   "if true {",
			tests: []selection{{cleaner, ""}},
			life:  removals,
		},
		{
			name:  "retention-ignores-doubt",
			file:  keeper + "/expire.go",
			old:   "p.isTimeInDoubt()",
			new:   "false",
			tests: []selection{{"tiering", "InDoubt"}},
		},
		{
			name:  "accepted-job-returns",
			file:  "storaged/internal/sharewindow/acknowledge.go",
			old:   "case t == Accept:",
			new:   "case t == Accept && r.count < 2: r.become(sharestate.Available); case t == Accept:",
			tests: []selection{{"storaged/internal/sharewindow", ""}},
			life:  life{"queues.txt", "a group skips or repeats records"},
		},
		{
			name:  "tombstone-goes-early",
			file:  filter + "/filter.go",
			old:   " && horizon <= nowMs",
			tests: []selection{{cleaner, ""}},
		},
		{
			name:  "retention-does-nothing",
			file:  log + "/truncate.go",
			old:   "(l.config.CleanupDelete || l.copied())",
			new:   "false",
			tests: []selection{{log, "Retention"}},
			life:  removals,
		},
		{
			name:  "remote-retention-does-nothing",
			file:  keeper + "/expire.go",
			old:   "{Ms: p.Config.RetentionMs, Bytes: p.Config.RetentionBytes}",
			new:   "{Ms: -1, Bytes: -1}",
			tests: []selection{{keeper, ""}, {"tiering", "Retention"}},
		},
		{
			name:  "points-asked-about-copy-time",
			file:  keeper + "/delete.go",
			old:   "isNeeded(e.EventTimestampMs)",
			new:   "isNeeded(e.Segment.EventTimestampMs)",
			tests: []selection{{"tiering", "OldSegmentsWait"}},
		},
		{
			name:  "cut-reads-records-before-offsets",
			file:  points + "/cut.go",
			old:   "ctx, positionsStage, recordsStage,",
			new:   "ctx, recordsStage, positionsStage,",
			tests: []selection{{points, "ACut"}},
		},
		{
			name:  "uncommitted-records-trimmed",
			file:  "storaged/internal/replica/deletes.go",
			old:   "offset > r.machine.HighWatermark()",
			new:   "offset > r.machine.LogEnd()",
			tests: []selection{{node, "DeleteRecordsTakes"}},
		},
		{
			name:  "sweep-ignores-restores",
			file:  points + "/sweep.go",
			old:   "ID(restore.Point) >= s.keepFrom",
			new:   "ID(restore.Point) < s.keepFrom",
			tests: []selection{{points, "WhatKeepsAPoint"}},
		},
		{
			name:  "sweep-takes-foreign-objects",
			file:  points + "/garbage.go",
			old:   "id > 0 &&",
			new:   "id >= 0 &&",
			tests: []selection{{points, "WhatKeepsAPoint"}},
		},
		{
			name:  "deletion-ignores-further-prefixes",
			file:  "tiering/internal/ownership/guard.go",
			old:   "union(g.prefixes, morePrefixes...)",
			new:   "g.prefixes",
			tests: []selection{{"tiering/internal/ownership", "FurtherPrefix"}, {"tiering", "SparesAFormerPrefix"}},
		},
		{
			name:  "finding-goes-with-first-offset",
			file:  "tiering/internal/checks/inspect/check.go",
			old:   "f.LastOffset < logs.Start()",
			new:   "f.FirstOffset < logs.Start()",
			tests: []selection{{"tiering/internal/checks/inspect", "WhatADayOfChecksFinds"}},
		},
		{
			name:  "orphan-with-last-record-goes",
			file:  "tiering/internal/remotestate/orphan.go",
			old:   "s.EndOffset < log.Start",
			new:   "s.EndOffset <= log.Start",
			tests: []selection{{"tiering/internal/remotestate", "Orphan"}},
		},
		{
			name:  "tenant-takes-others-acls",
			file:  "controllerd/internal/tenants/tenants.go",
			old:   "(r.Principal) == t.Prefix",
			new:   "(r.Principal) != t.Prefix",
			tests: []selection{{rules, "DeletedTenant"}},
		},
		{
			name:  "move-keeps-truncated-records",
			file:  "storaged/internal/mover/move.go",
			old:   "LatestEpoch(); epoch >= 0",
			new:   "LatestEpoch(); epoch < 0",
			tests: []selection{{"storaged/internal/mover", ""}},
		},
		{
			name:  "large-records-take-more-turns",
			file:  turns + "/excess.go",
			old:   "bytes <= savedBytes(long)",
			new:   "bytes > savedBytes(long)",
			tests: []selection{{turns, "LargeRecord"}},
		},
		{
			name:  "compacted-topic-expires",
			file:  log + "/truncate.go",
			old:   "(l.config.CleanupDelete || l.copied())",
			new:   "true",
			tests: []selection{{log, "Retention"}, {log, ""}},
		},
		{
			name:  "segment-goes-before-upload",
			file:  log + "/tier.go",
			old:   "!l.copied() || end <= l.remoteEnd",
			new:   "true",
			tests: []selection{{log, "Retention|Tier"}, {log, ""}},
		},
		{
			name:  "compacted-segment-not-synced",
			file:  log + "/cleaned.go",
			old:   "errors.Join(s.file.Sync(), s.file.Close())",
			new:   "s.file.Close()",
			tests: []selection{{cleaner, "PowerLoss"}},
		},
		{
			name:  "early-high-watermark",
			file:  partition + "/leader.go",
			old:   "end = f.logEnd\n",
			new:   "end = f.logEnd + 1\n",
			tests: []selection{{partition, ""}},
		},
		{
			name:  "min-isr-ignored",
			file:  partition + "/leader.go",
			old:   "case acksAll && p.UnderMinISR():",
			new:   "case false:",
			tests: []selection{{partition, ""}, {node, "MinInsync"}},
		},
		{
			name:  "unclean-election-unasked",
			file:  rules + "/unclean.go",
			old:   "return e == electUnclean || e == electForced",
			new:   "return true",
			tests: []selection{{rules, ""}},
		},
		{
			name:  "short-log-keeps-its-place",
			file:  "storaged/internal/replica/report.go",
			old:   "out.Lost = l.Losses().Lost()\n",
			new:   "out.Lost = l.Losses().Lost() && v.LogEnd == 0\n",
			tests: []selection{{"services/testkit/sim", "ShortLogs"}},
		},
		{
			name:  "sequence-check-skipped",
			file:  "storaged/internal/producerstate/producer.go",
			old:   "int64(first) == int64(last)+1",
			new:   "true",
			tests: []selection{{log, "Producer|Sequence"}, {node, "Idempotent"}},
		},
		{
			name:  "corrupt-batch-accepted",
			file:  "services/kafka/recordbatch/validate.go",
			old:   "if h.CRC() != continueCRC(",
			new:   "if false && h.CRC() != continueCRC(",
			tests: []selection{{"services/kafka/recordbatch", ""}},
		},
		{
			name:  "open-transaction-is-read",
			file:  "storaged/internal/replica/view.go",
			old:   "return v.LastStable\n",
			new:   "return v.HighWatermark\n",
			tests: []selection{{node, "Marker|Transaction"}},
		},
		{
			name:  "old-coordinator-writes",
			file:  "storaged/internal/replica/judge.go",
			old:   "req.WriterEpoch < shard.Epoch",
			new:   "req.WriterEpoch < shard.Epoch-1",
			tests: []selection{{node, "Coordinator|Shard"}},
		},
		{
			name:  "fenced-producer-commits",
			file:  "coordinatord/internal/txn/end.go",
			old:   "case t.Epoch != c.Producer.Epoch:",
			new:   "case t.Epoch < c.Producer.Epoch:",
			tests: []selection{{"coordinatord/internal/txn", ""}},
		},
		{
			name:  "markers-not-held",
			file:  "coordinatord/internal/marker/sender.go",
			old:   "if !m.Commit || s.gate.pass(p) {",
			new:   "if true {",
			tests: []selection{{"coordinatord/internal/marker", ""}},
			life:  life{"restores.txt", "the pipeline's output is not its input exactly once"},
		},
		{
			name:  "old-generation-commits",
			file:  group + "/commit.go",
			old:   "case c.Generation != g.generation:",
			new:   "case c.Generation > g.generation:",
			tests: []selection{{group, "Commit"}, {group, ""}},
		},
		{
			name:  "live-group-loses-offsets",
			file:  group + "/expire.go",
			old:   " && !g.SubscribedTo(k.Topic)",
			tests: []selection{{group, "Expir"}, {group, ""}},
		},
		{
			name:  "empty-value-is-tombstone",
			file:  filter + "/filter.go",
			old:   "r.Value == nil && horizonOver",
			new:   "len(r.Value) == 0 && horizonOver",
			tests: []selection{{cleaner, "Model"}},
		},
		{
			name:  "mirror-may-lack-empty-value",
			file:  "services/mirroring/internal/compare/keys.go",
			old:   "r.Value == nil",
			new:   "len(r.Value) == 0",
			tests: []selection{{"services/mirroring/internal/compare", ""}},
		},
		{
			name:  "point-skips-trimmed-batch",
			file:  points + "/source.go",
			old:   "it.Header().NextOffset() <= from",
			new:   "it.Header().BaseOffset() < from",
			tests: []selection{{points, "ACopyHas"}},
		},
		{
			name:  "small-empty-disk-is-roomiest",
			file:  "services/planner/space.go",
			old:   "float64(d.FreeBytes)-d.arrivingBytes > float64(best.FreeBytes)-best.arrivingBytes",
			new:   "d.fill() < best.fill()",
			tests: []selection{{"services/planner", "FullDirectory"}},
		},
		{
			name:  "any-full-disk-cancels-a-move",
			file:  "controllerd/internal/balancer/running.go",
			old:   "d.ID == dir && fill(d)",
			new:   "fill(d)",
			tests: []selection{{"controllerd/internal/balancer", "MovesAreCancelled"}},
		},
		{
			name:  "full-disk-hides-its-neighbour",
			file:  "services/admin/diagnose/rules_nodes.go",
			old:   "full.Node == d.Node && full.Path == d.Path",
			new:   "full.Node == d.Node",
			tests: []selection{{"services/admin/diagnose", "Rules"}},
		},
		{
			name:  "coordinator-ignores-senders-metadata",
			file:  "coordinatord/internal/handler/transactions.go",
			old:   "DoTransaction(ctx, c.shard, c.envelope.GetMetadataOffset(),",
			new:   "DoTransaction(ctx, c.shard, 0,",
			tests: []selection{{"coordinatord/internal/handler", ""}},
		},
		{
			name:  "open-connection-keeps-old-quota",
			file:  "gateway/internal/throttle/account.go",
			old:   "\t\t}\n\t\tf.update(now, limit, a.offset)",
			new:   "\t\t\tf.update(now, limit, a.offset)\n\t\t}",
			tests: []selection{{"gateway", "UnderAnOpenConnection"}},
		},
		{
			name:  "new-authorizer-is-ignored",
			file:  "services/access/authorizer/cluster.go",
			old:   "last == nil || last.offset != image.Offset()",
			new:   "last == nil",
			tests: []selection{{"gateway", "UnderAnOpenConnection"}},
		},
		{
			name:  "shared-topic-replaces-another",
			file:  "controllerd/internal/shares/shares.go",
			old:   "metadata.ReadableTopic(image, name) != nil",
			new:   "image.TopicByName(name) != nil",
			tests: []selection{{rules, "SharedTopics"}},
		},
		{
			name:  "acl-check-skipped",
			file:  "gateway/internal/produce/admit.go",
			old:   "case p.r.Access.DeniesTopic(",
			new:   "case false && p.r.Access.DeniesTopic(",
			tests: []selection{{"gateway/internal/produce", ""}, {acls, "Denied"}},
		},
		{
			name:  "burst-outruns-followers",
			file:  "gateway/internal/produce/turns.go",
			old:   "if waitsForFollowers && ",
			new:   "if false && waitsForFollowers && ",
			tests: []selection{{"gateway", "Burst"}},
		},
		{
			name:  "returned-batch-is-overtaken",
			file:  "gateway/internal/produce/append.go",
			old:   "p.conclude(part)",
			new:   "part.state = partDone",
			tests: []selection{{"gateway", "NoBatch"}},
		},
		{
			name:  "backlog-overtakes",
			file:  "gateway/internal/produce/turns.go",
			old:   "if !o.conn.gaps.exist.Load() {",
			new:   "if true {",
			tests: []selection{{"gateway", "NoBatch"}},
		},
		{
			name:  "operator-lists-tenants-users",
			file:  "services/kafka/scram/describe.go",
			old:   "if listsAll || ",
			new:   "if true || listsAll || ",
			tests: []selection{{acls, "OperatorsListsLeave"}},
		},
		{
			name:  "full-tenant-keeps-its-speed",
			file:  "gateway/internal/throttle/account.go",
			old:   " && previous.nearlyFullRate == previous.tally.NearlyFullRate()",
			new:   "",
			tests: []selection{{"gateway/internal/throttle", ""}},
		},
		{
			name:  "allow-beats-deny",
			file:  "services/kafka/acl/index.go",
			old:   "d.By == nil || b.Permission != Allow",
			new:   "d.By == nil || b.Permission == Allow",
			tests: []selection{{"services/kafka/acl", ""}},
		},
		{
			name:  "any-password-logs-in",
			file:  "services/kafka/scram/scram.go",
			old:   "!hmac.Equal(m.digest(clientKey), c.StoredKey)",
			new:   "false",
			tests: []selection{{"services/kafka/sasl", ""}},
		},
		{
			name:  "tenant-prefix-lost",
			file:  "gateway/internal/namespace/fields.txt",
			old:   "DeleteRecordsRequestTopic Topic=name",
			new:   "DeleteRecordsRequestTopic Topic",
			tests: []selection{{"gateway/internal/namespace", "Harmless"}, {acls, "TenantsAreAlone|TenantCannotReach"}},
		},
	}...)
}
