package console

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/browse"
	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/extensions/report"
)

// A queue is a share group: its members take single records, which stay locked until they are acknowledged. A record that is rejected,
// or has used up its deliveries, can be noted in a dead-letter topic, with headers that say where it came from. This file adds both to
// the group's page.

const (
	letterPrefix = "__dlq.errors."
	// lettersSearched is how far back each partition of a dead-letter topic is read, which other groups may share.
	lettersSearched = 100
	lettersShown    = 20
)

// inFlight is a row of the table of a queue's records.
type inFlight struct {
	report.TopicPartition
	report.QueueRange
}

// deadLetter is what the headers of a dead letter say.
type deadLetter struct {
	Time                time.Time
	Partition           int32
	Offset              int64
	Source              report.TopicPartition
	SourceOffset        int64
	Deliveries, Message string
}

// addQueue adds a share group's locks, deliveries and dead letters to its page.
func (r *request) addQueue(p *page, group string) {
	queue := loadReport(r, report.Queue, report.GroupQuery{Groups: []string{group}})
	configs, err := r.admin.Configs(r.Context(), kafkaadmin.Resource{Kind: kafkaadmin.GroupResource, Name: group})
	settings := kafkaadmin.Values(configs)
	topic := settings["errors.deadletterqueue.topic.name"]
	if topic != "" && r.console.records == recordsAll {
		p.Data["Letters"] = load(r, func(admin *kafkaadmin.Admin) ([]deadLetter, error) {
			return newestLetters(r.Context(), admin, topic, group)
		})
		filter := `record.headers["` + letterPrefix + `group"] == ` + strconv.Quote(group)
		p.Data["AllLetters"] = topicPath(topic) + "/records?" + url.Values{"filter": {filter}}.Encode()
	}
	r.loading.Wait()
	var total report.QueuePartition
	var rows []inFlight
	for _, partition := range queue.Value.Rows {
		total.Locked += partition.Locked
		total.Waiting += partition.Waiting
		total.DeadLetters += partition.DeadLetters
		total.OmittedRanges += partition.OmittedRanges
		for _, records := range partition.Ranges {
			rows = append(rows, inFlight{partition.TopicPartition, records})
		}
	}
	p.Data["Queue"] = queue
	p.Data["Total"] = total
	p.Data["Settings"] = settings
	p.Data["SettingsErr"] = err
	p.Data["LetterTopic"] = topic
	p.Data["InFlight"] = paginate(r, rows, orders[inFlight]{"deliveries": by(func(f inFlight) int16 { return f.Deliveries })})
}

// newestLetters returns the group's dead letters among the last records of a topic, the newest first.
func newestLetters(ctx context.Context, admin *kafkaadmin.Admin, topic, group string) (letters []deadLetter, _ error) {
	ctx, cancel := context.WithTimeout(ctx, 2*sideTimeout)
	defer cancel()
	q := browse.Query{Topic: topic, From: kafkaadmin.BeforeEnd(lettersSearched), Uncommitted: true}
	_, err := browse.Scan(ctx, admin.Client(), q, func(found *browse.Record) error {
		if letter, of := readLetter(found.Record); of == group {
			letters = append(letters, letter)
			slices.SortFunc(letters, func(a, b deadLetter) int { return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(b.Offset, a.Offset)) })
			letters = letters[:min(len(letters), lettersShown)]
		}
		return nil
	})
	return letters, err
}

func readLetter(record *kgo.Record) (letter deadLetter, group string) {
	headers := map[string]string{}
	for _, h := range record.Headers {
		if name, ok := strings.CutPrefix(h.Key, letterPrefix); ok {
			headers[name] = string(h.Value)
		}
	}
	// Anyone who may write to the topic can send other headers, which then show as zeros.
	partition, _ := strconv.ParseInt(headers["partition"], 10, 32)
	offset, _ := strconv.ParseInt(headers["offset"], 10, 64)
	return deadLetter{
		Time: record.Timestamp, Partition: record.Partition, Offset: record.Offset, SourceOffset: offset,
		Source:     report.TopicPartition{Topic: clip(headers["topic"], 300), Partition: int32(partition)},
		Deliveries: clip(headers["delivery.count"], 10), Message: clip(headers["message"], 300),
	}, headers["group"]
}
