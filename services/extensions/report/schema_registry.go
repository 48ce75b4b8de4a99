package report

// SchemaRegistry has one row if the gateway that is asked serves a schema registry to the client, and otherwise none. It needs no right.
const SchemaRegistry Kind[Query, Registry] = "schema-registry"

// Registry says where the built-in schema registry is. It takes the logins of the Kafka listener at which the client has asked.
type Registry struct {
	URL string `json:"url"`
}
