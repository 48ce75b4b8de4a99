package configdef

type scopeRow struct {
	Scope
	keys string
}

// fromFilesOf declares keys whose value the cluster takes from one service's files. Their readers must ask metadata.Configs each time,
// because the value changes at the end of a rolling restart, when they are already running.
func fromFilesOf(owner, alsoReadBy Services, keys string) scopeRow {
	return scopeRow{Scope{Kind: ClusterScope, ReadBy: owner | alsoReadBy, Files: owner}, keys}
}

func comparedAmong(files, alsoReadBy Services, keys string) scopeRow {
	return scopeRow{Scope{Kind: ComparedScope, ReadBy: files | alsoReadBy, Files: files}, keys}
}

func ownTo(readBy Services, keys string) scopeRow {
	return scopeRow{Scope{Kind: ProcessScope, ReadBy: readBy}, keys}
}

// scopeTable has the scope of every key that takes effect. The first row that matches counts.
var scopeTable = []scopeRow{
	// Topics' defaults.
	fromFilesOf(Storaged, Tiering, `log.retention.ms log.retention.minutes log.retention.hours log.retention.bytes log.local.retention.*`),
	fromFilesOf(Storaged, Tiering|Mirroring, `log.cleanup.policy`),
	fromFilesOf(Storaged, Mirroring, `log.cleaner.delete.retention.ms`),
	fromFilesOf(Storaged, Coordinatord, `message.max.bytes producer.id.expiration.ms transaction.partition.verification.enable`),
	fromFilesOf(Storaged, 0, `compression.* log.cleaner.*.compaction.lag.ms log.cleaner.min.cleanable.ratio log.flush.interval.* log.index.*
		log.message.timestamp.* log.preallocate log.roll.* log.segment.* max.decompressed.message.bytes`),
	fromFilesOf(Tiering, Storaged, `log.remote.copy.lag.*`),
	fromFilesOf(Gateway, 0, `log.relay.enable`),
	fromFilesOf(Controllerd, Storaged, `min.insync.replicas`),
	fromFilesOf(Controllerd, Mirroring, `unclean.leader.election.enable`),

	// Topics' creation and deletion, and where their replicas are.
	fromFilesOf(Controllerd, 0, `num.partitions default.replication.factor delete.topic.enable auto.leader.rebalance.enable log.remote.storage.enable`),
	fromFilesOf(Gateway, 0, `auto.create.topics.enable`),
	fromFilesOf(Tiering, 0, `rlmm.config.remote.log.metadata.topic.*`),
	fromFilesOf(Gateway, 0, `*.num.partitions *.replication.factor *.min.isr *.topic.segment.bytes transaction.state.log.segment.bytes`),
	ownTo(Storaged, `balancer.move.min.bytes.per.second`),
	fromFilesOf(Controllerd, 0, `balancer.*`),

	// Groups and transactions.
	ownTo(Gateway, `group.share.max.share.sessions`),
	ownTo(Coordinatord, `group.coordinator.threads group.lag.* group.share.initialize.retry.interval.ms offsets.commit.timeout.ms
		offsets.retention.check.interval.ms offsets.topic.compression.codec *.load.buffer.size share.coordinator.* transaction.remove.*`),
	ownTo(Coordinatord|Storaged, `add.partitions.to.txn.* transaction.abort.*`),
	fromFilesOf(Storaged, 0, `group.share*.delivery.count.limit group.share*.record.lock* group.share.max.retry.backoff.ms errors.deadletterqueue.*`),
	fromFilesOf(Coordinatord, 0, `group.* offset.metadata.max.bytes offsets.retention.minutes transaction.max.timeout.ms transactional.id.expiration.ms`),

	// Access and quotas. A controller's own listener follows that controller's file.
	fromFilesOf(Gateway, 0, `authorizer.class.name allow.everyone.if.no.acl.found quota.scope schema.registry.producers.register`),
	fromFilesOf(Controllerd, 0, `delegation.token.expiry.time.ms delegation.token.max.lifetime.ms controller.quota.*`),
	comparedAmong(Gateway|Controllerd, 0, `delegation.token.secret.key`),
	comparedAmong(Gateway, 0, `tenant.listener.names console.session.secret`),
	comparedAmong(Gateway, Controllerd, `super.users quota.window.* sasl.enabled.mechanisms sasl.scram.decoy.secret sasl.oauthbearer.expected.*
		sasl.oauthbearer.*.claim.* ssl.client.auth ssl.principal.mapping.rules`),
	ownTo(Gateway|Controllerd, `sasl.* ssl.* principal.builder.class java.security.auth.login.config listeners advertised.listeners listener.*
		controller.listener.names connection.authentication.* connection.failed.* connections.* max.connection* socket.*.buffer.bytes`),

	// The object store. A controller reads it for a restore.
	fromFilesOf(Tiering, 0, `recovery.points.*.ms relay.retention.ms`),
	comparedAmong(Tiering|Controllerd, 0, `remote.log.storage.system.enable`),
	comparedAmong(Tiering, Controllerd, `recovery.points.enable rsm.config.bucket rsm.config.prefix`),
	comparedAmong(Controllerd, 0, `recovery.points.key.file`),
	comparedAmong(Gateway|Storaged|Tiering, 0, `relay.timeout.ms`),
	ownTo(Tiering|Controllerd, `remote.log.storage.manager.* rsm.config.*`),
	ownTo(Tiering|Storaged, `remote.log.manager.task.interval.ms`),
	ownTo(Tiering, `remote.log.* relay.*`),

	// The rest of each service.
	comparedAmong(Controllerd, 0, `broker.session.timeout.ms`),
	comparedAmong(Storaged, 0, `log.cleaner.enable record.validation replica.lag.time.max.ms replica.selector.class`),
	ownTo(Gateway, `cluster.name`),
	ownTo(Gateway|Storaged, `node.pool`),
	ownTo(Controllerd, `internal.topics.pool`),
	ownTo(AllServices, `node.id broker.id broker.rack broker.heartbeat.interval.ms cluster.* config.providers* controller.quorum.bootstrap.servers
		admin.listeners authorizer.audit proxy.protocol.sources grpc.* advertised.grpc.listeners socket.request.max.bytes log.level log.format
		shutdown.timeout.ms`),
	ownTo(Gateway|Storaged|Coordinatord|Tiering, `request.timeout.ms`),
	ownTo(Controllerd, `controller.* metadata.* takeover.* recovery.restore.* scram.bootstrap.users.file delegation.token.expiry.check.interval.ms
		leader.imbalance.check.interval.seconds unclean.leader.election.interval.ms`),
	ownTo(Storaged, `log.* *log.dirs* replica.* *replication.* num.replica.fetchers num.recovery.* fetch.file.passing.enable
		gateway.config.file controlled.shutdown.enable metrics.per.replica.enable producer.id.expiration.check.interval.ms`),
	ownTo(Gateway, `advertised.listeners.check.enable connection.max.age.ms console.* fetch.* *.incremental.fetch.* max.request.* node.* otlp.*
		queued.max.request.bytes remote.fetch.* remote.list.* schema.registry.* shutdown.delay.ms telemetry.* trace.*`),
	ownTo(Gateway, `broker.ports advertised.broker.ports broker.host.prefixes`),
	ownTo(Mirroring, `mirroring.*`),
}
