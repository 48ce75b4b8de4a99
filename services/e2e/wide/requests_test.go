package wide

import (
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/api"
)

// The names of what exists.
const topic, group, transaction = "topic", "group", "transaction"

// shape says what the entries of a wide array are like.
type shape string

const (
	repeated shape = "one entry repeated"
	distinct shape = "many entries"
	longest  shape = "the longest names"
	// underLong has short entries under long names, which a careless handler copies for each.
	underLong shape = "many entries under the longest names"
	tagged    shape = "tagged fields"
)

// builder makes a request in which one array is wide and all others have one entry.
type builder struct {
	spec    *api.Spec
	version int16
	// path names the wide array, as in ".Topics.Partitions".
	path    string
	shape   shape
	topicID [16]byte
	// arrays collects the paths of all arrays.
	arrays *[]string
}

// build returns an ordinary request about what exists, in a version that has names.
func build(key kmsg.Key) kmsg.Request {
	s := api.Lookup(key)
	return builder{spec: s, version: min(s.Max, 9)}.request(1)
}

// paths returns the arrays that the version has.
func (b builder) paths() []string {
	var all []string
	b.arrays = &all
	b.request(1)
	return slices.DeleteFunc(all, func(path string) bool {
		one := builder{spec: b.spec, version: b.version, path: path}
		return len(one.request(2).AppendTo(nil)) == len(one.request(1).AppendTo(nil))
	})
}

func (b builder) request(entries int) kmsg.Request {
	q := kmsg.RequestForKey(b.spec.Key)
	b.fill(reflect.ValueOf(q).Elem(), "", "", entries, -1)
	q.SetVersion(b.version)
	return q
}

// widest returns how many entries make a request cost so many bytes, within the default of socket.request.max.bytes.
func (b builder) widest(costBytes int64) int {
	const sample, maxFrameBytes = 8, 99 * mib
	measure := func(n int) (cost, size int64) {
		body := b.request(n).AppendTo(nil)
		return b.spec.RequestCost(b.spec.MeasureRequest(b.version, body)), int64(len(body))
	}
	cost, size := measure(1)
	moreCost, moreSize := measure(1 + sample)
	// The bound on entries is for arrays of single bytes.
	return int(min((costBytes-cost)*sample/max(1, moreCost-cost), maxFrameBytes*sample/(moreSize-size), costBytes/128))
}

// fill sets a field. index is the position in the wide array; negative outside it.
func (b builder) fill(v reflect.Value, path, name string, entries, index int) {
	switch t := v.Type(); {
	case t == reflect.TypeFor[kmsg.Tags]():
		if b.shape == tagged && index >= 0 {
			v.Addr().Interface().(*kmsg.Tags).Set(99, nil)
		}
	case t.Kind() == reflect.Struct:
		if d, ok := v.Addr().Interface().(interface{ Default() }); ok {
			d.Default()
		}
		for i := range v.NumField() {
			b.fill(v.Field(i), path+"."+t.Field(i).Name, t.Field(i).Name, entries, index)
		}
	case name == "InstanceID": // A static member could join only once.
	case t.Kind() == reflect.Pointer:
		v.Set(reflect.New(t.Elem()))
		b.fill(v.Elem(), path, name, entries, index)
	case t == reflect.TypeFor[[]byte]():
		v.SetBytes([]byte{})
	case t.Kind() == reflect.Slice:
		b.fillArray(v, path, name, entries, index)
	case t.Kind() == reflect.String:
		v.SetString(b.text(name, index))
	default:
		b.fillFixed(v, name, index)
	}
}

// nullArrays ask for all that there is.
var nullArrays = []string{".Resources.ConfigNames", ".Groups.Topics"}

// isEmpty reports whether an entry in an array would fail the request before it gets to the wide one.
func (b builder) isEmpty(name string) bool {
	return name == "Topics" && kmsg.Key(b.spec.Key) == kmsg.ConsumerGroupHeartbeat || slices.Contains([]string{
		"Configs", "ReplicaAssignment", "AcknowledgementBatches", "ActiveTasks", "StandbyTasks", "WarmupTasks", "SourceTopicRegex",
		"CopartitionGroups", "RepartitionSourceTopics", "ForgottenTopics", "ForgottenTopicsData",
	}, name)
}

func (b builder) fillArray(v reflect.Value, path, name string, entries, index int) {
	if b.arrays != nil {
		*b.arrays = append(*b.arrays, path)
	}
	if path != b.path {
		switch {
		case b.arrays == nil && !strings.HasPrefix(b.path, path) && slices.Contains(nullArrays, path):
		case b.arrays == nil && !strings.HasPrefix(b.path, path) && b.isEmpty(name):
			v.Set(reflect.MakeSlice(v.Type(), 0, 0))
		default:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			b.fill(v.Index(0), path, name, entries, index)
		}
		return
	}
	v.Set(reflect.MakeSlice(v.Type(), entries, entries))
	for i := range entries {
		if i > 0 && (b.shape == repeated || b.shape == tagged) {
			v.Index(i).Set(v.Index(0))
		} else {
			b.fill(v.Index(i), path, name, entries, i)
		}
	}
}

var longName = strings.Repeat("n", 32_000)

func (b builder) text(name string, index int) string {
	text := topic
	switch {
	case name == "Host":
		return "127.0.0.1"
	case name == "MemberID":
		return "member"
	case name == "ServerAssignor":
		return "uniform"
	case name == "Principal":
		text = "User:alice"
	case kmsg.Key(b.spec.Key) == kmsg.DeleteTopics, kmsg.Key(b.spec.Key) == kmsg.CreateTopics:
		text = "another"
	case strings.HasPrefix(name, "Group") && strings.HasSuffix(b.spec.Name, "GroupHeartbeat"):
		text = b.spec.Name // Each type of group needs one of its own.
	case strings.HasPrefix(name, "Group"):
		text = group
	case strings.HasPrefix(name, "TransactionalID"):
		text = transaction
	}
	if b.shape == longest && index >= 0 || b.shape == underLong && index < 0 && name != "Topic" {
		text += longName
	}
	if index > 0 {
		text += strconv.Itoa(index)
	}
	return text
}

// numbers are values that get a request past its first checks.
var numbers = map[string]int64{
	"Acks": 1, "TimeoutMillis": 1000, "SessionTimeoutMillis": 10_000, "RebalanceTimeoutMillis": 1000, "Generation": -1, "Timestamp": -1,
	"ResourceType": 2, "ResourcePatternType": 3, "Operation": 3, "PermissionType": 3, "MaxBytes": mib, "ReplicaID": -1, "SessionEpoch": 0,
	"ReplicationFactor": 1,
}

func (b builder) fillFixed(v reflect.Value, name string, index int) {
	n, known := numbers[name]
	switch {
	case v.Kind() == reflect.Bool:
		v.SetBool(strings.HasPrefix(name, "Include") || name == "ValidateOnly")
	case name == "TopicID" && kmsg.Key(b.spec.Key) != kmsg.DeleteTopics:
		id := b.topicID
		if index > 0 {
			copy(id[:], strconv.Itoa(index))
		}
		v.Set(reflect.ValueOf(id))
	case strings.HasPrefix(name, "Partition") && v.Kind() == reflect.Int32:
		v.SetInt(int64(max(0, index)))
	case name == "NumPartitions" && kmsg.Key(b.spec.Key) == kmsg.CreateTopics:
		v.SetInt(1)
	case known && v.CanInt():
		v.SetInt(n)
	}
}
