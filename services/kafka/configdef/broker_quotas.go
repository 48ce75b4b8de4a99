package configdef

// quotaConfigs are the broker configs for client quotas and tenants.
var quotaConfigs = table{
	{Name: "client.quota.callback.class", Type: Class, DefaultKind: NoDefault, Importance: Low, Mode: ReadOnly,
		Unused: "Java plug-ins cannot be loaded. Use 'chancery quotas set'.",
		Doc:    "Plugin that decides client quotas."},
	{Name: "controller.quota.window.num", Type: Int, Default: "11", Valid: atLeast(1), Importance: Low, Mode: ReadOnly,
		Doc: "Samples kept for the controller mutation quota."},
	{Name: "controller.quota.window.size.seconds", Type: Int, Default: "1", Valid: atLeast(1), Importance: Low, Mode: ReadOnly,
		Doc: "Length of one such sample."},
	{Name: "quota.scope", Type: String, Default: "broker", Valid: oneOf("broker", "cluster"), Importance: Medium, Mode: ReadOnly, Own: true,
		Doc: "Whether a client quota applies at each gateway (broker) or to all gateways together (cluster)."},
	{Name: "quota.window.num", Type: Int, Default: "11", Valid: atLeast(1), Importance: Low, Mode: ReadOnly,
		Doc: "Samples kept for client quotas."},
	{Name: "quota.window.size.seconds", Type: Int, Default: "1", Valid: atLeast(1), Importance: Low, Mode: ReadOnly,
		Doc: "Length of one such sample."},
	{Name: "tenant.listener.names", Type: List, Default: "", Valid: anyList, Importance: Low, Mode: ReadOnly, Own: true,
		Doc: "The listeners of a gateway that serve tenants, and nobody else."},
}
