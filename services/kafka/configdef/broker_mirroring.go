package configdef

// mirroringConfigs are the broker configs for copying from other clusters.
var mirroringConfigs = table{
	{Name: "mirroring.configs.interval.ms", Type: Long, Default: "30000", Valid: atLeast(10), Importance: Low, Mode: ReadOnly, Own: true,
		Doc: "How often a link reads the topic configs, ACLs and quotas of its source."},
	{Name: "mirroring.credentials.dir", Type: String, Default: "", Importance: Medium, Mode: ReadOnly, Own: true,
		Doc: "Directory of a mirroring instance with the client properties of links, as NAME.properties. A file is read for each new connection."},
	{Name: "mirroring.memory.bytes", Type: Long, Default: "268435456", Valid: atLeast(16 << 20), Importance: Low, Mode: ReadOnly, Own: true,
		Doc: "Memory of a mirroring instance for records between their fetch and their append, which goes to the links that have a backlog."},
	{Name: "mirroring.offsets.max.wait.ms", Type: Long, Default: "60000", Valid: atLeast(0), Importance: Low, Mode: ReadOnly, Own: true,
		Doc: "How long group offsets wait for a partition that is behind. It is then left out, unless both it and the group use transactions."},
	{Name: "mirroring.promotion.abort.ms", Type: Long, Default: "1500", Valid: atLeast(-1), Importance: Low, Mode: ReadOnly, Own: true,
		Doc: "How long a transaction may stay open at a source that is fenced with an ACL and stands still, before a promotion aborts it there; -1 = never."},
	{Name: "mirroring.promotion.quiet.ms", Type: Long, Default: "1000", Valid: between(1, 3600000), Importance: Low, Mode: ReadOnly, Own: true,
		Doc: "How long a source's end offsets and group offsets must stand still before a promotion ends. Without a fence, the end offsets must do so twice as long."},
	{Name: "mirroring.promotion.watch.ms", Type: Long, Default: "86400000", Valid: atLeast(0), Importance: Low, Mode: ReadOnly, Own: true,
		Doc: "How long after a promotion it is an alarm if the source's topic still grows."},
	{Name: "mirroring.sync.interval.ms", Type: Long, Default: "5000", Valid: atLeast(10), Importance: Low, Mode: ReadOnly, Own: true,
		Doc: "How often a link reads the topics, partitions and group offsets of its source."},
}
