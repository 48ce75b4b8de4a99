package tenantlimits

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
	"chancery.example/chancery.git/services/testkit/wait"
)

// limitedTenant has the tenant acme, and a client of it.
type limitedTenant struct {
	*testkit.Cluster
	*testkit.All
	t               *testing.T
	address, prefix string
}

func start(t *testing.T, more map[string]string, limits string) *limitedTenant {
	slots.Parallel(t)
	operator := testkit.FreeAddress(t)
	c := &limitedTenant{t: t, address: testkit.FreeAddress(t)}
	properties := map[string]string{
		"listeners": "PLAINTEXT://" + operator + ",ACME://" + c.address, "tenant.listener.names": "ACME",
		"listener.security.protocol.map":       "PLAINTEXT:PLAINTEXT,ACME:PLAINTEXT",
		"offsets.topic.num.partitions":         "2",
		"transaction.state.log.num.partitions": "2", "share.coordinator.state.topic.num.partitions": "1",
	}
	maps.Copy(properties, more)
	c.All = testkit.StartAll(t, testkit.AllOptions{Properties: properties})
	var created struct{ Configs map[string]string }
	testkit.Must(t, json.Unmarshal(c.run("tenants create acme listeners=ACME --json "+limits), &created))
	c.prefix = created.Configs["prefix"]
	c.Cluster = testkit.Connect(t, []string{c.address}, kgo.MaxVersions(versionsByName()), kgo.MetadataMinAge(50*time.Millisecond))
	return c
}

// versionsByName suits the requests of these tests, which have no topic ids.
func versionsByName() *kversion.Versions {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.Produce), 12)
	versions.SetMaxKeyVersion(int16(kmsg.OffsetCommit), 9)
	versions.SetMaxKeyVersion(int16(kmsg.AddPartitionsToTxn), 3)
	return versions
}

func (c *limitedTenant) command(line string) *exec.Cmd {
	return exec.Command(testkit.Binary(c.t), strings.Fields(line)...)
}

func (c *limitedTenant) run(command string) []byte {
	c.t.Helper()
	return testkit.Run(c.t, strings.Fields(command+" --admin "+c.Admin)...)
}

func (c *limitedTenant) metrics() string { return testkit.Metrics(c.t, c.Admin) }

type usage struct {
	Key         string
	Used, Limit int64
	Default     bool
}

func (c *limitedTenant) usage(key string) usage {
	var rows []usage
	c.Must(json.Unmarshal(c.run("tenants usage acme --json"), &rows))
	for _, u := range rows {
		if u.Key == key {
			return u
		}
	}
	c.t.Fatalf("got the usage %v, want one of %s", rows, key)
	return usage{}
}

func (c *limitedTenant) awaitUsed(key string, least, most int64) {
	c.t.Helper()
	wait.Until(c.t, "the use of "+key, func() error {
		if got := c.usage(key).Used; got < least || got > most {
			return fmt.Errorf("got %d, want %d to %d", got, least, most)
		}
		return nil
	})
}

// ask returns the first error in a response, with its message. It repeats a request while the error is retriable.
func (c *limitedTenant) ask(req kmsg.Request) (err error) {
	c.t.Helper()
	wait.For(c.t, "an answer", func() bool {
		resp, failed := c.Client.SeedBrokers()[0].Request(c.t.Context(), req)
		c.Must(failed)
		err = firstError(reflect.ValueOf(resp))
		return !kerr.IsRetriable(err)
	})
	return err
}

func firstError(v reflect.Value) error {
	v = reflect.Indirect(v)
	switch {
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for i := range v.Len() {
			if err := firstError(v.Index(i)); err != nil {
				return err
			}
		}
	case v.Kind() == reflect.Struct:
		if code := v.FieldByName("ErrorCode"); code.IsValid() && code.Int() != 0 {
			var message string
			if m := v.FieldByName("ErrorMessage"); m.IsValid() && !m.IsNil() {
				message = m.Elem().String()
			}
			return fmt.Errorf("%w %s", kerr.ErrorForCode(int16(code.Int())), message)
		}
		for i := range v.NumField() {
			if err := firstError(v.Field(i)); err != nil {
				return err
			}
		}
	}
	return nil
}

// produce returns a request with one record; edit may change its batch.
func produce(topic string, valueBytes int, edit func(*kmsg.RecordBatch)) *kmsg.ProduceRequest {
	body := (&kmsg.Record{Value: make([]byte, valueBytes)}).AppendTo(nil)[1:]
	now := time.Now().UnixMilli()
	b := kmsg.RecordBatch{
		Magic: 2, FirstTimestamp: now, MaxTimestamp: now, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1, NumRecords: 1,
		Records: append(binary.AppendVarint(nil, int64(len(body))), body...),
	}
	if edit != nil {
		edit(&b)
	}
	out := b.AppendTo(nil)
	binary.BigEndian.PutUint32(out[8:], uint32(len(out)-12))
	binary.BigEndian.PutUint32(out[17:], crc32.Checksum(out[21:], crc32.MakeTable(crc32.Castagnoli)))
	return &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: out}}},
	}}
}

// onDisk is what du says of the tenant's directories.
func (c *limitedTenant) onDisk() (bytes int64) {
	filepath.Walk(c.Dir(), func(path string, info fs.FileInfo, err error) error {
		if err == nil && strings.Contains(path, c.prefix) {
			bytes += max(info.Size(), 512*info.Sys().(*syscall.Stat_t).Blocks)
		}
		return nil
	})
	return bytes
}
