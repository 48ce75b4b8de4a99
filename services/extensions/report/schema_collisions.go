package report

import (
	"fmt"
	"strings"

	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/schema"
)

// SchemaCollisions lists the shares, mirrors and restored topics whose schema ids mean other schemas in their readers' registry. It is
// for the operator. With Query.ProposedLink, or with Query.Restore and the old name in Topics, it has those that the change would add.
const SchemaCollisions Kind[CollisionsQuery, SchemaCollision] = "schema-collisions"

// SourceSchemas is a mirroring instance's part of that. It has the topics with subjects that the link Query.ProposedLink selects.
const SourceSchemas Kind[ProposedLinkQuery, TopicSchemas] = "source-schemas"

// TopicSchemas is a topic at a link's source, with the schema.Meaning of each id.
type TopicSchemas struct {
	Topic    string           `json:"topic"`
	Meanings map[int32]string `json:"meanings"`
}

// SchemaCollision is a topic that a deserializer would decode with the wrong schemas.
type SchemaCollision struct {
	// Topic has the records. Reader is the tenant whose registry has the other schemas, and is empty for the operator.
	Topic  string  `json:"topic"`
	Reader string  `json:"reader,omitempty"`
	IDs    []int32 `json:"ids"`
	// One of these says how the records have come: the reader's name for a shared topic, a link, or a restored topic's old name.
	SharedAs     string `json:"shared_as,omitempty"`
	Link         string `json:"link,omitempty"`
	RestoredFrom string `json:"restored_from,omitempty"`
}

// String says which ids collide.
func (c SchemaCollision) String() string {
	registry := "the operator's registry"
	if c.Reader != "" {
		registry = "the registry of tenant " + c.Reader
	}
	return fmt.Sprintf("topic %s has %s in %s", c.Topic, OtherSchemas(c.IDs), registry)
}

// OtherSchemas names the first few ids, as in "the schema id 1, which means another schema".
func OtherSchemas(ids []int32) string {
	const shown = 5
	list := strings.ReplaceAll(strings.Trim(fmt.Sprint(ids[:min(len(ids), shown)]), "[]"), " ", ", ")
	if len(ids) == 1 {
		return "the schema id " + list + ", which means another schema"
	}
	if len(ids) > shown {
		list += fmt.Sprintf(" and %d more", len(ids)-shown)
	}
	return "the schema ids " + list + ", which mean other schemas"
}

// Remedy says how consumers get the right schemas.
func (c SchemaCollision) Remedy() string {
	switch {
	case c.SharedAs != "":
		return "give the topic's consumers their registry's URL followed by " + schema.SharedPath + c.SharedAs
	case c.Link != "":
		return "give the topic's consumers the registry of the link's source"
	}
	return "give the topic's consumers the registry of " + c.RestoredFrom
}

// Refusal is the text with which the change is refused that would bring the records.
func (c SchemaCollision) Refusal() string {
	accept := "--" + tenant.AcceptCollisionsKey
	if c.RestoredFrom == "" {
		accept += ", or " + tenant.AcceptCollisionsKey + ": true in apply"
	}
	return fmt.Sprintf("%s, so its records would be decoded wrongly there: %s, and accept the risk with %s", c, c.Remedy(), accept)
}
