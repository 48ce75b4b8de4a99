package audit

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"hash/maphash"
	"log/slog"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// This file turns a request or a response into lines of the audit log, by reflection over the codec's structs. Each innermost entry of
// the nested lists is an item, and gets a line. A DeleteRecords request for two partitions of the topic a has two items: topic=a with
// the first partition and its offset, and topic=a with the second. The response is walked in the same way, and an id matches each
// result with its item.

// keys has the fields of Kafka's messages that are logged, with their keys in the log. An entry Struct.Field applies to that
// struct only, and an empty key leaves the field out. A field that is not listed is not logged, so a secret in a new field cannot leak.
var keys = map[string]string{
	"Topic": "topic", "TopicNames": "topic", "TopicID": "topic", "Partition": "partition", "Partitions": "partition",
	"NumPartitions": "partitions", "Count": "partitions", "ReplicationFactor": "replication_factor", "Replicas": "replicas", "Dir": "dir",
	"Group": "group", "Groups": "group", "GroupID": "group", "Offset": "offset", "StartOffset": "offset",
	"ResourceType": "resource_type", "ResourceName": "resource", "Name": "name", "Key": "name", "Op": "op", "Value": "value",
	"CreateTopicsRequestTopic.Configs": "configs", "CreateTopicsResponseTopic.Configs": "",
	"ResourcePatternType": "pattern", "Principal": "principal", "Host": "host", "Operation": "operation", "PermissionType": "permission",
	"Entity": "entity", "Type": "type", "Remove": "remove", "User": "user",
	"AlterUserSCRAMCredentialsRequestDeletion.Name": "user", "AlterUserSCRAMCredentialsRequestDeletion.Mechanism": "delete",
	"AlterUserSCRAMCredentialsRequestUpsertion.Name": "user", "AlterUserSCRAMCredentialsRequestUpsertion.Mechanism": "set",
	"OwnerPrincipalName": "owner", "Renewers": "renewers", "CreateDelegationTokenRequestRenewer.PrincipalName": "name",
	"TokenID": "token_id", "HMAC": "token_digest", "ExpiryTimestamp": "expires_ms",
	"ProducerID": "producer_id", "Committed": "commit", "ElectionType": "election", "Feature": "feature", "MaxVersionLevel": "level",
	"BrokerID": "node", "ControllerID": "node", "VoterID": "node",
	"TransactionalID": "transactional_id", "InitProducerIDRequest.ProducerID": "",
	"MemberID": "member", "InstanceID": "instance",
}

// lists are the fields whose entries get a line each.
var lists = []string{
	"Topics", "TopicNames", "Partitions", "Groups", "Resources", "Configs", "Creations", "Filters", "Results", "MatchingACLs",
	"Entries", "Ops", "Deletions", "Upsertions", "Dirs", "Markers", "FeatureUpdates", "Members",
}

// naming are the keys by which a response names the items of its request.
var naming = []string{"topic", "partition", "group", "resource_type", "resource", "entity", "user", "producer_id", "feature", "member", "instance"}

// numbers spells out the values of fields that the codec has no names for.
var numbers = map[string]map[int64]string{
	"Mechanism":    {1: "SCRAM-SHA-256", 2: "SCRAM-SHA-512"},
	"ElectionType": {0: "PREFERRED", 1: "UNCLEAN"},
	"ResourceType": {
		int64(metadata.ResourceTenant): "TENANT", int64(metadata.ResourcePolicy): "POLICY",
		int64(metadata.ResourceMirror): "MIRROR", int64(metadata.ResourceBalancer): "BALANCER", int64(metadata.ResourceRecovery): "RECOVERY",
	},
}

var seed = maphash.MakeSeed()

// item is an innermost entry of a message, with the fields of the entries around it.
type item struct {
	fields []slog.Attr
	// outer is how many of the fields are the message's own.
	outer int
	// id is the same for an item of a request and its result: the sum of the hashes of its naming fields, or else its position.
	id    uint64
	code  errcode.Code
	depth int
}

// walker takes messages apart.
type walker struct {
	image metadata.Reader
	// byPosition makes the position in the outermost list the id of an item; see answersInOrder.
	byPosition bool
}

func (w walker) walk(message any, visit func(item)) {
	w.entry(reflect.ValueOf(message).Elem(), item{}, visit)
}

// entry adds a struct's logged fields to the item. It then descends into the struct's lists, or visits the item if they are all empty.
func (w walker) entry(v reflect.Value, it item, visit func(item)) {
	var nested []reflect.StructField
	for field, value := range v.Fields() {
		switch key, own := keyOf(v, field); {
		case field.Name == "ErrorCode":
			it.code = cmp.Or(it.code, errcode.Code(value.Int()))
		case !own && slices.Contains(lists, field.Name) && value.Len() > 0:
			nested = append(nested, field)
		case key != "":
			w.add(&it, key, field.Name, value)
		}
	}
	if it.depth == 0 {
		it.id = 0
		it.outer = len(it.fields)
	}
	if len(nested) == 0 {
		visit(it)
	}
	for _, field := range nested {
		for i, element := range v.FieldByIndex(field.Index).Seq2() {
			inner := it
			inner.depth++
			if w.byPosition && inner.depth == 1 {
				inner.id = uint64(i.Int())
			}
			if element.Kind() == reflect.Struct {
				w.entry(element, inner, visit)
				continue
			}
			w.add(&inner, keys[field.Name], field.Name, element)
			visit(inner)
		}
	}
}

// keyOf returns the key of a struct's field, and whether that is for this struct alone.
func keyOf(v reflect.Value, field reflect.StructField) (key string, own bool) {
	key, own = keys[v.Type().Name()+"."+field.Name]
	if !own {
		key = keys[field.Name]
	}
	return key, own
}

func (w walker) add(it *item, key, field string, v reflect.Value) {
	text, ok := w.text(field, v)
	if key == "member" && text == "" {
		return
	}
	// A topic has a field for its name and one for its id. Only the first that is set is logged.
	isSpareTopic := key == "topic" && (text == "" || slices.ContainsFunc(it.fields, func(a slog.Attr) bool { return a.Key == key }))
	if !ok || isSpareTopic {
		return
	}
	it.fields = append(slices.Clip(it.fields), Text(key, text))
	if !w.byPosition && slices.Contains(naming, key) {
		it.id += maphash.Comparable(seed, [2]string{key, text})
	}
}

// text formats the value of a field; false if it is null or an empty list.
func (w walker) text(field string, v reflect.Value) (string, bool) {
	v = reflect.Indirect(v)
	if !v.IsValid() || (v.Kind() == reflect.Slice && v.Len() == 0) {
		return "", false
	}
	var parts []string
	switch {
	case field == "HMAC": // It is a token's password. The digest is enough to find the line about the token's creation.
		return fmt.Sprintf("%.8x", sha256.Sum256(v.Bytes())), true
	case field == "TopicID":
		id := uuid.UUID(v.Interface().([16]byte))
		if t := w.image.Topic(id); t != nil {
			return t.Name, true
		}
		return "id " + id.String(), !id.IsZero()
	case v.CanInt() && numbers[field][v.Int()] != "":
		return numbers[field][v.Int()], true
	case v.CanFloat():
		return strconv.FormatFloat(v.Float(), 'f', -1, 64), true
	case v.Kind() == reflect.Slice:
		for i := range min(v.Len(), maxValueBytes) {
			text, _ := w.text(field, v.Index(i))
			parts = append(parts, text)
		}
		return strings.Join(parts, ","), true
	case v.Kind() == reflect.Struct:
		for inner, value := range v.Fields() {
			if key, _ := keyOf(v, inner); key != "" {
				text, _ := w.text(inner.Name, value)
				parts = append(parts, text)
			}
		}
		return strings.Join(parts, "="), true
	}
	return fmt.Sprint(v.Interface()), true
}
