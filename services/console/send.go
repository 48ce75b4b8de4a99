package console

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/admin/replay"
	"chancery.example/chancery.git/services/base/lists"
)

// sendRecord is the form that writes one record to a topic.
func sendRecord(r *request, t *kafkaadmin.Topic, form *page) (*page, error) {
	may, _ := form.Data["May"].(rights)
	if may.Write { // The answers describe the schemas.
		r.offerSchemas(t, form)
	}
	return r.submit(form, func() (*page, error) {
		key, keyErr := decodeField("key", r.FormValue("key"), r.FormValue("key-format"))
		value, valueErr := decodeField("value", r.multiline("value"), r.FormValue("value-format"))
		headers, headersErr := pairs("Headers", r.multiline("headers"))
		partition, err := integer("The partition", r.FormValue("partition"), 0, int64(t.PartitionCount)-1)
		if err := errors.Join(keyErr, valueErr, headersErr, err); err != nil {
			return nil, err
		}
		if len(key) == 0 {
			key = nil
		}
		sent := &kgo.Record{Topic: t.Name, Partition: int32(partition), Key: key, Value: value, Headers: headers}
		for _, part := range []browse.Part{browse.KeyPart, browse.ValuePart} {
			if r.FormValue(string(part)+"-format") == "schema" {
				if err := r.encode(sent, part, form); err != nil {
					return nil, err
				}
			}
		}
		placed := r.FormValue("partition") != ""
		if !placed {
			sent.Partition = browse.AnyPartition
		}
		topic, err := replay.Describe(r.Context(), r.admin, t.Name)
		if err != nil {
			return nil, err
		}
		var known []replay.Misfit
		if key == nil && len(headers) == 0 && sent.Value != nil && len(sent.Value) == 0 {
			known = append(known, replay.Misfit{Kind: replay.Empty, Reason: "the record is empty: it has no key, no value and no headers"})
		}
		if err := r.checkFit(form, topic, sent, known...); err != nil {
			return nil, err
		}
		if !placed {
			sent.Partition = anyPartition(t, sent.Key)
		}
		err = r.admin.ProduceOne(r.Context(), sent)
		next := topicPath(t.Name)
		if may.Read && r.console.records != recordsNone {
			next += "/records"
		}
		return r.done(err, next, "Sent to partition %d at offset %d.", sent.Partition, sent.Offset)
	})
}

// messageField is the name of the field for a part's Protobuf message, and the key of its choices in the form's data.
func messageField(part browse.Part) string { return string(part) + "-message" }

// offerSchemas chooses the formats and the Protobuf messages that the topic has, unless the user has chosen. The message is that of the
// topic's newest records. If they do not show one, the form asks.
func (r *request) offerSchemas(t *kafkaadmin.Topic, form *page) {
	fit := r.newFit(replay.NewDestination(t.Name, t.PartitionCount, nil))
	for part := range fit.Subjects() {
		if !r.posted() {
			r.Form.Set(string(part)+"-format", "schema")
		}
		names, own := fit.Messages(r.Context(), part)
		form.Data[messageField(part)] = names
		if r.FormValue(messageField(part)) == "" {
			r.Form.Set(messageField(part), own)
		}
	}
}

func (r *request) newFit(topic *replay.Destination) *replay.Fit {
	fit := replay.NewFit(r.Context(), r.admin, r.registry(topic.Topic), topic)
	fit.Blind = r.console.records != recordsAll // The answers would tell which keys the topic has.
	return fit
}

// checkFit refuses a record that its topic would refuse or lose. It also looks for misfits, with which the record is accepted but
// probably does not do what was meant, such as a value without the topic's schema. known has those that the caller has found.
//
// After a misfit the form offers to send the record anyway. The exception is a tombstone that would miss the partitions which have its
// key.
func (r *request) checkFit(form *page, topic *replay.Destination, record *kgo.Record, known ...replay.Misfit) error {
	// Without the right, the record goes on to the gateway, whose refusal is in the audit log.
	mayWrite := r.topicRights(topic.Topic).Write
	if _, err := r.admin.Admitted(r.Context(), kafkaadmin.Writing, topic.Topic); err != nil && mayWrite {
		return err
	}
	if trouble := topic.Check(record, r.now); trouble != "" {
		return badInput("Nothing was sent. The record %s.", topic.Explain(trouble))
	}
	anyway := r.PostForm.Has("anyway")
	if anyway && record.Value != nil || !mayWrite {
		return nil
	}
	fit := r.newFit(topic)
	misfits := slices.Concat(known, fit.CheckSchemas(r.Context(), record), fit.CheckKey(r.Context(), record))
	misses := slices.ContainsFunc(misfits, func(m replay.Misfit) bool { return m.Kind == replay.Missed })
	if len(misfits) == 0 || anyway && !misses {
		return nil
	}
	var text strings.Builder
	for _, m := range misfits {
		fmt.Fprintf(&text, "\n%s.", capitalize(m.Reason))
		switch {
		case m.Kind == replay.Unencoded:
			fmt.Fprintf(&text, " The topic's Send form encodes it with the %s format schema.", m.Part)
		case len(m.Partitions) == 1:
			fmt.Fprintf(&text, " Enter partition %d.", m.Partitions[0])
		case len(m.Partitions) > 1:
			fmt.Fprintf(&text, " Send it to each of the partitions %v.", m.Partitions)
		case m.Kind == replay.Uncertain:
			text.WriteString(" A search of the topic's records for the key shows its partitions.")
		}
	}
	form.Data["Misfit"] = !misses
	return refuse(http.StatusConflict, "Nothing was sent.%s", text.String())
}

// anyPartition returns the partition in which Java's producer puts a key. A record without one goes to any that has a leader.
func anyPartition(t *kafkaadmin.Topic, key []byte) int32 {
	if key != nil {
		return replay.Java.Of(key, t.PartitionCount)
	}
	online := lists.Filter(t.Partitions, func(p kafkaadmin.Partition) bool { return p.Leader >= 0 })
	if len(online) == 0 {
		return 0
	}
	return online[rand.N(len(online))].Partition
}

func decodeField(name, text, format string) (data []byte, err error) {
	switch packed := strings.Join(strings.Fields(text), ""); format {
	case "", "text", "schema":
		data = []byte(text)
	case "json":
		data = []byte(text)
		err = json.Unmarshal([]byte(text), new(json.RawMessage))
	case "hex":
		data, err = hex.DecodeString(packed)
	case "base64":
		data, err = base64.StdEncoding.DecodeString(packed)
	case "null":
		if packed != "" {
			err = errors.New("leave it empty")
		}
	default:
		err = errors.New("the formats are text, json, schema, hex, base64 and null")
	}
	if err != nil {
		return nil, badInput("Cannot send the %s as %.20s: %v.", name, format, err)
	}
	return data, nil
}
