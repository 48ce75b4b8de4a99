package acl

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/kafka/api"
	"chancery.example/chancery.git/services/kafka/errcode"
)

// names are the resources that a request is about.
type names struct {
	topic, group, transaction string
	topicID                   [16]byte
}

// call is one way to use a version of an API on a type of listener.
type call struct {
	*api.Spec
	version int16
	on      api.Listeners
	// needs are the rights in the order of their checks.
	needs []right
	// fields replace the values that request chooses, by field name.
	fields func(names) values
}

type values = map[string]any

func (x call) String() string {
	return fmt.Sprintf("%s v%d %v on a %s", x.Name, x.version, x.needs, map[api.Listeners]string{api.Broker: "gateway", api.Controller: "controller"}[x.on])
}

func (x call) is(keys ...kmsg.Key) bool { return slices.Contains(keys, kmsg.Key(x.Key)) }

func calls() (all []call) {
	for _, on := range []api.Listeners{api.Broker, api.Controller} {
		for spec := range api.On(on) {
			n := spec.Needs
			needs := slices.DeleteFunc([]right{{n.TransactionalID, acl.TransactionalID}, {n.Group, acl.Group}, {n.Topic, acl.Topic}, {n.Cluster, acl.Cluster}},
				func(r right) bool { return r.op == 0 })
			for v := spec.Min; v <= spec.Max; v++ {
				all = append(all, call{Spec: spec, version: v, on: on, needs: needs}.variants()...)
			}
		}
	}
	return all
}

// variants lists the uses of an API whose rights depend on the request.
func (x call) variants() []call {
	with := func(fields values, needs ...right) call {
		y := x
		y.needs = needs
		y.fields = func(names) values { return fields }
		return y
	}
	clusterAction := right{acl.ClusterAction, acl.Cluster}
	switch {
	case x.is(kmsg.Produce):
		return []call{with(nil, x.needs[1]), with(values{"Records": batch(true)}, x.needs...)}
	case x.is(kmsg.Fetch) && x.version < 15:
		return []call{x, with(values{"ReplicaID": 2}, clusterAction)}
	case x.is(kmsg.Fetch):
		return []call{x, with(values{"ID": 2}, clusterAction)}
	case x.is(kmsg.FindCoordinator):
		all := []call{with(nil, x.needs[1]), with(values{"CoordinatorType": 1}, x.needs[0]), with(values{"CoordinatorType": 2}, clusterAction)}
		return all[:1+min(x.version, 1)+min(x.version/6, 1)]
	case x.is(kmsg.InitProducerID):
		return []call{x, with(values{"TransactionalID": nil}, right{acl.IdempotentWrite, acl.Cluster})}
	case x.is(kmsg.AddPartitionsToTxn) && x.version >= 4:
		return []call{with(nil, clusterAction)}
	case x.is(kmsg.DescribeConfigs, kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs):
		return []call{
			with(values{"ResourceType": 32, "Name": "consumer.session.timeout.ms"}, x.needs[0]), with(nil, x.needs[1]),
			with(values{"ResourceType": 4, "ResourceName": "", "Name": "log.cleaner.backoff.ms"}, x.needs[2]),
		}
	case x.is(kmsg.DescribeCluster) && x.on == api.Controller:
		return []call{with(nil, right{acl.Alter, acl.Cluster})}
	case x.is(kmsg.CreateDelegationToken) && x.version >= 3:
		return []call{x, with(values{"OwnerPrincipalType": "User", "OwnerPrincipalName": "owner"}, right{acl.CreateTokens, acl.User})}
	case x.is(kmsg.Metadata) && x.version >= 12, x.is(kmsg.DeleteTopics) && x.version >= 6:
		byID := x
		byID.fields = func(n names) values { return values{"Topic": nil, "TopicID": n.topicID} }
		return []call{x, byID}
	}
	return []call{x}
}

// latest is the plain call of an API's highest version.
func latest(key kmsg.Key) call {
	return call{Spec: api.Lookup(key), version: api.Lookup(key).Max, on: api.Broker}
}

// request builds a request with one element in each list.
func (x call) request(n names) kmsg.Request {
	const ms = 50_000
	req := kmsg.RequestForKey(x.Key)
	req.SetVersion(x.version)
	layers := []values{{
		"Topic": n.topic, "TopicNames": n.topic, "SubscribedTopicNames": n.topic, "SourceTopics": n.topic, "ResourceName": n.topic, "TopicID": n.topicID,
		"Group": n.group, "GroupID": n.group, "Groups": n.group, "GroupIDs": n.group, "CoordinatorKey": n.group, "CoordinatorKeys": n.group,
		"TransactionalID": n.transaction, "TransactionID": n.transaction, "TransactionalIDs": n.transaction,
		"Partitions": 0, "Acks": -1, "Records": batch(false), "PartitionMaxBytes": 1 << 20, "MaxRecords": 1, "BatchSize": 1,
		"NumPartitions": 1, "ReplicationFactor": 1, "Count": 2, "Name": "delete.retention.ms", "Value": "50000",
		"SessionTimeoutMillis": ms, "RebalanceTimeoutMillis": ms, "TransactionTimeoutMillis": 10 * ms, "ProtocolType": "test", "Protocol": "test",
		"ResourceType": acl.Topic, "ResourcePatternType": acl.Literal, "Principal": "User:other", "Host": "*", "Operation": acl.Read, "PermissionType": acl.Allow,
		"ReplicaAssignment": nil, "Assignment": nil, "Cursor": nil, "ForgottenTopics": nil, "ForgottenTopicsData": nil, "Renewers": nil, "Owners": nil,
		"StateChangelogTopics": nil, "RepartitionSourceTopics": nil, "CopartitionGroups": nil, "TaskOffsets": nil, "TaskEndOffsets": nil, "Deletions": nil,
		"ActiveTasks": []kmsg.TaskIDs{}, "StandbyTasks": []kmsg.TaskIDs{}, "WarmupTasks": []kmsg.TaskIDs{}, "ProcessID": "process", "SubtopologyID": "0",
	}}
	const member = "AAAAAAAAAAAAAAAAAAAAAg"
	switch {
	case x.is(kmsg.Metadata, kmsg.DeleteTopics):
		layers = append(layers, values{"TopicID": nil})
	case x.is(kmsg.CreateTopics):
		layers = append(layers, values{"Topic": n.topic + "-new"})
	case x.is(kmsg.ConsumerGroupHeartbeat, kmsg.ShareGroupHeartbeat, kmsg.StreamsGroupHeartbeat):
		layers = append(layers, values{"MemberID": member, "Topics": []kmsg.ConsumerGroupHeartbeatRequestTopic{}})
	case x.is(kmsg.ShareFetch):
		layers = append(layers, values{"MemberID": member, "AcknowledgementBatches": nil})
	case x.is(kmsg.ShareAcknowledge):
		layers = append(layers, values{"MemberID": member, "ShareSessionEpoch": 1, "AcknowledgeTypes": 1})
	case x.is(kmsg.AlterUserSCRAMCredentials):
		layers = append(layers, values{"Mechanism": 1, "Iterations": 4096, "Salt": []byte("salt"), "SaltedPassword": make([]byte, 32)})
	}
	if x.fields != nil {
		layers = append(layers, x.fields(n))
	}
	fill(reflect.ValueOf(req).Elem(), "", layers)
	return req
}

// fill sets a field to the value that the last layer has for its name; nil leaves it at its default.
func fill(v reflect.Value, name string, layers []values) {
	var value reflect.Value
	given := false
	for _, layer := range layers {
		if x, ok := layer[name]; ok {
			value = reflect.ValueOf(x)
			given = true
		}
	}
	switch kind := v.Kind(); {
	case given && !value.IsValid(), name == "UnknownTags":
	case given && value.CanConvert(v.Type()):
		v.Set(value.Convert(v.Type()))
	case kind == reflect.Struct:
		v.Addr().MethodByName("Default").Call(nil)
		for i := range v.NumField() {
			fill(v.Field(i), v.Type().Field(i).Name, layers)
		}
	case kind != reflect.Slice && kind != reflect.Pointer, !given && v.Type().Elem().Kind() != reflect.Struct:
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), name, layers)
	default:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), name, layers)
	}
}

func batch(transactional bool) []byte {
	now := time.Now().UnixMilli()
	b := kmsg.RecordBatch{
		Magic: 2, FirstTimestamp: now, MaxTimestamp: now, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		NumRecords: 1, Records: (&kmsg.Record{Length: 6}).AppendTo(nil),
	}
	if transactional {
		b.Attributes = 1 << 4
		b.ProducerID = 1 << 40
		b.ProducerEpoch = 0
		b.FirstSequence = 0
	}
	raw := b.AppendTo(nil)
	binary.BigEndian.PutUint32(raw[8:], uint32(len(raw)-12))
	binary.BigEndian.PutUint32(raw[17:], crc32.Checksum(raw[21:], crc32.MakeTable(crc32.Castagnoli)))
	return raw
}

// numbers returns the values of the fields with a name, at any depth.
func numbers(v reflect.Value, name string) (found []int64) {
	v = reflect.Indirect(v)
	switch v.Kind() {
	case reflect.Slice:
		for i := range v.Len() {
			found = append(found, numbers(v.Index(i), name)...)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).Name == name {
				found = append(found, v.Field(i).Int())
			}
			found = append(found, numbers(v.Field(i), name)...)
		}
	}
	return found
}

// errorsIn returns the distinct errors of a response, sorted.
func errorsIn(resp kmsg.Response) (list []string) {
	for _, code := range numbers(reflect.ValueOf(resp), "ErrorCode") {
		if code != 0 {
			list = append(list, errcode.Code(code).Name())
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

func isDenial(name string) bool { return strings.HasSuffix(name, "_AUTHORIZATION_FAILED") }
