package configdef

// SchemaTopic holds a schema registry's state. Each tenant has its own.
const SchemaTopic = "_schemas"

// The subject name strategies, as topic configs spell them.
const (
	TopicNameStrategy       = "io.confluent.kafka.serializers.subject.TopicNameStrategy"
	RecordNameStrategy      = "io.confluent.kafka.serializers.subject.RecordNameStrategy"
	TopicRecordNameStrategy = "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy"
)

var nameStrategies = oneOf(TopicNameStrategy, RecordNameStrategy, TopicRecordNameStrategy)

// schemaConfigs are the broker configs of the schema registry.
var schemaConfigs = table{
	{Name: "schema.registry.advertised.listeners", Type: List, Valid: anyList, Importance: Low, Mode: ReadOnly, Own: true,
		Doc: "For each of schema.registry.listeners, the URL that commands are told. By default the Kafka listener's advertised host."},
	{Name: "schema.registry.listener.names", Type: List, Valid: anyList, Importance: Low, Mode: ReadOnly, Own: true,
		Doc: "For each of schema.registry.listeners, the Kafka listener whose authentication, certificates and tenants apply. By default as for the console."},
	{Name: "schema.registry.listeners", Type: List, Valid: anyList, Importance: Medium, Mode: ReadOnly, Own: true,
		Doc: "Where a gateway serves the schema registry: host:port, with or without http:// or https://, or auto for loopback, preferably port 9681."},
	{Name: "schema.registry.producers.register", Type: Boolean, Default: "false", Importance: Low, Mode: ReadOnly, Own: true,
		Doc: "WRITE on a topic is enough to register its schemas. A tenant's setting of the same name takes precedence."},
}
