package configdef

// mirroringConfigs are the broker configs for copying from other clusters.
var mirroringConfigs = table{
	{Name: "mirroring.configs.interval.ms", Type: Long, Default: "30000", Valid: atLeast(10), Importance: Low, Mode: ReadOnly, Own: true,
		Doc: "How often a link reads the topic configs, ACLs and quotas of its source."},
	{Name: "mirroring.credentials.dir", Type: String, Default: "", Importance: Medium, Mode: ReadOnly, Own: true,
		Doc: "Directory of a mirroring instance with the client properties of links, as NAME.properties. A file is read for each new connection."},
	{Name: "mirroring.memory.bytes", Type: Long, Default: "268435456", Valid: atLeast(16 << 20), Importance: Low, Mode: ReadOnly, Own: true,
		Doc: "Memory of a mirroring instance for records between their fetch and their append, divided evenly among its links."},
	{Name: "mirroring.sync.interval.ms", Type: Long, Default: "5000", Valid: atLeast(10), Importance: Low, Mode: ReadOnly, Own: true,
		Doc: "How often a link reads the topics, partitions and group offsets of its source."},
}
