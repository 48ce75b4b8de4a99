package configdef

// processConfigs are the broker configs for the identity, start and end of a process.
var processConfigs = table{
	{Name: "background.threads", Type: Int, Default: "10", Valid: atLeast(1), Importance: High, Mode: ClusterWide,
		Doc: "Threads for periodic broker work."},
	{Name: "broker.id", Type: Int, Default: "-1", Importance: High, Mode: ReadOnly,
		Doc: "Old name of node.id."},
	{Name: "broker.rack", Type: String, DefaultKind: NoDefault, Importance: Medium, Mode: ReadOnly,
		Doc: "Rack of this broker."},
	{Name: "cluster.id", Type: String, DefaultKind: NoDefault, Valid: nonEmpty, Importance: Medium, Mode: ReadOnly, Own: true,
		Doc: "Id of the cluster; null = the one found in the data directory or reported by the controllers."},
	{Name: "config.providers", Type: List, Valid: anyList, Importance: Low, Mode: ClusterWide,
		Doc: "Names of config provider plugins."},
	{Name: "node.id", Type: Int, DefaultKind: Required, Valid: atLeast(0), Importance: High, Mode: ReadOnly,
		Doc: "Id of this node."},
	{Name: "process.roles", Type: List, DefaultKind: Required, Valid: nonEmptyListOf("broker", "controller"), Importance: High, Mode: ReadOnly,
		Doc: "Broker, controller or both."},
	{Name: "server.max.startup.time.ms", Type: Long, Default: "9223372036854775807", Valid: atLeast(0), Importance: Medium, Mode: ReadOnly, Internal: true,
		Doc: "Server stops when not up within this."},
	{Name: "shutdown.delay.ms", Type: Long, Default: "0", Valid: atLeast(0), Importance: Low, Mode: ReadOnly, Own: true,
		Doc: "Gateway: how long it keeps serving after SIGTERM while it reports not ready. Adds to shutdown.timeout.ms. If not set, up to 7 s while clients move to other gateways."},
	{Name: "shutdown.timeout.ms", Type: Long, Default: "30000", Valid: atLeast(0), Importance: Low, Mode: ReadOnly, Own: true,
		Doc: "How long a graceful shutdown may take. A storage node waits up to half of it for its turn."},
	{Name: "unstable.api.versions.enable", Type: Boolean, Default: "false", Importance: High, Mode: ReadOnly, Internal: true,
		Doc: "Offer unstable API versions."},
	{Name: "unstable.feature.versions.enable", Type: Boolean, Default: "false", Importance: High, Mode: ReadOnly, Internal: true,
		Doc: "Allow unstable feature levels."},
}
