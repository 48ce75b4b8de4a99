package mirror

import (
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/errcode"
)

func parse(topic, text string) (Change, error) {
	return ParseChange(&kmsg.IncrementalAlterConfigsRequestResource{
		ResourceName: topic, Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: ChangeKey, Value: &text}},
	})
}

func TestMalformedChanges(t *testing.T) {
	for text, want := range map[string]string{
		`{"action":`:               "malformed",
		`{"action":"launch"}`:      "no action",
		`{"action":"create-link"}`: "needs a link",
		`{"action":"resync","partitions":[{"partition":1},{"partition":1}]}`: "twice",
		`{"action":"resync","partitions":[{"partition":-1}]}`:                "negative",
		`{"action":"resync","partitions":[{"cut_offset":-1}]}`:               "negative offset",
	} {
		if _, err := parse("t", text); errcode.Of(err) != errcode.InvalidRequest || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want INVALID_REQUEST with %q", text, err, want)
		}
	}
}

func TestTheSizeOfAChange(t *testing.T) {
	for name, c := range map[string]struct {
		change Change
		want   errcode.Code
	}{
		"many partitions":     {Change{Partitions: make([]PartitionChange, 50_000)}, errcode.None},
		"too many partitions": {Change{Partitions: make([]PartitionChange, maxObjects)}, errcode.InvalidRequest},
		"too many addresses":  {Change{Link: &Link{Source: make([]string, maxValues+1)}}, errcode.InvalidRequest},
	} {
		if err := CheckSize(&Request(false, c.change).Resources[0]); errcode.Of(err) != c.want {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func TestLinkCheck(t *testing.T) {
	const password = "hunter2"
	for _, c := range []struct {
		edit func(*Link)
		want string
	}{
		{func(l *Link) { l.Source = []string{"[::1]:9092", "a-b.example:1", "10.0.0.1:65535"} }, ""},
		{func(l *Link) { l.Name = "" }, "its name"},
		{func(l *Link) { l.Name = "a:b" }, "its name"},
		{func(l *Link) { l.Credentials = "." + password }, "credentials"},
		{func(l *Link) { l.Credentials = "a/" + password }, "credentials"},
		{func(l *Link) { l.Source = nil }, "0 source addresses"},
		{func(l *Link) { l.Source = []string{"a:1", "me:" + password + "@b:1"} }, "address 2"},
		{func(l *Link) { l.Source = []string{"SSL://a:1"} }, "address 1"},
		{func(l *Link) { l.Source = []string{"a"} }, "address 1"},
		{func(l *Link) { l.Source = []string{"a:65536"} }, "address 1"},
		{func(l *Link) { l.StartMs = -3 }, "its start"},
		{func(l *Link) { l.BytesPerSec = -1 }, "its rate"},
		{func(l *Link) { l.Groups.Exclude = []string{"("} }, "among its groups"},
		{func(l *Link) { l.Topics.Include = []string{strings.Repeat("a", MaxValueBytes)} }, "at most 32767"},
	} {
		l := &Link{Name: "old", Source: []string{"a:1"}}
		c.edit(l)
		err := l.Check()
		if (err == nil) != (c.want == "") || err != nil && (!strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), password)) {
			t.Errorf("%.200s: got %v, want %q and no password", Encode(l), err, c.want)
		}
	}
}

func FuzzParseChange(f *testing.F) {
	f.Add("t", `{"action":"resync","Topic":"other","partitions":[{"partition":1,"cut_offset":5,"stop":{"reason":"x"}}]}`)
	f.Add("", `{"action":"create-link","link":{"name":"a","source":["[::1]:1"],"topics":{"include":["a.*"]}}}`)
	f.Fuzz(func(t *testing.T, topic, text string) {
		c, err := parse(topic, text)
		if err != nil {
			return
		}
		if c.Topic != topic {
			t.Fatalf("got the topic %q from the JSON, want %q", c.Topic, topic)
		}
		if c.Link != nil && c.Link.Check() == nil && ParseLink(map[string]string{ValueKey: Encode(c.Link)}) == nil {
			t.Fatalf("the valid link %+v cannot be read back", c.Link)
		}
		first := Request(false, c)
		again, err := ParseChange(&first.Resources[0])
		if err != nil || !reflect.DeepEqual(Request(false, again), first) {
			t.Fatalf("got %+v and %v, want %+v again", again, err, c)
		}
	})
}

func TestALargeChangeFitsKafkasStrings(t *testing.T) {
	want := Change{Action: StopPartitions, Topic: "orders"}
	for n := range int32(2000) {
		want.Partitions = append(want.Partitions, PartitionChange{Number: n, Partition: Partition{Stop: &Stop{Detail: strings.Repeat("€", 40)}}})
	}
	resource := Request(false, want).Resources[0]
	for _, c := range resource.Configs {
		if len(*c.Value) > MaxValueBytes || !utf8.ValidString(*c.Value) {
			t.Errorf("a value has %d bytes, want at most %d of UTF-8", len(*c.Value), MaxValueBytes)
		}
	}
	if got, err := ParseChange(&resource); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %d partitions (%v), want the change with %d", len(got.Partitions), err, len(want.Partitions))
	}
}
