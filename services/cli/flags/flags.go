// Package flags declares the kinds of flags that several commands have.
package flags

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/cli/output"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// ChoiceValue is a flag with a fixed set of values.
type ChoiceValue struct {
	value   *string
	Choices []string
}

func (c ChoiceValue) String() string { return *c.value }

// Type is the name of the value in the help.
func (ChoiceValue) Type() string { return "string" }

// Set takes one of the choices, in any case.
func (c ChoiceValue) Set(text string) error {
	i := slices.IndexFunc(c.Choices, func(s string) bool { return strings.EqualFold(s, text) })
	if i < 0 {
		return fmt.Errorf("expected %s", OneOf(c.Choices))
	}
	*c.value = c.Choices[i]
	return nil
}

// OneOf returns "a, b or c".
func OneOf(choices []string) string {
	last := len(choices) - 1
	return strings.TrimPrefix(strings.Join(choices[:last], ", ")+" or "+choices[last], " or ")
}

// Choice declares a flag with a fixed set of values, which its help lists.
func Choice(f *pflag.FlagSet, value *string, name, short, usage string, choices ...string) {
	f.VarP(ChoiceValue{value, choices}, name, short, usage+": "+OneOf(choices))
}

// Compression declares --compression.
func Compression(f *pflag.FlagSet, name *string) {
	Choice(f, name, "compression", "z", "the `CODEC`", "none", "gzip", "snappy", "lz4", "zstd")
}

// CodecNamed returns the codec for a value of --compression.
func CodecNamed(name string) kgo.CompressionCodec {
	return map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}[name]
}

// Pairs declares a repeatable flag of the form KEY=VALUE.
func Pairs(f *pflag.FlagSet, pairs map[string]string, name, short, usage string) {
	f.FuncP(name, short, usage+"; repeatable", func(text string) error {
		key, value, ok := strings.Cut(text, "=")
		if !ok || key == "" {
			return errors.New("expected KEY=VALUE")
		}
		pairs[key] = value
		return nil
	})
}

// PositionHelp explains the values of a Position flag.
const PositionHelp = `A POSITION is one of:

  start, end              the ends of the log
  1200                    an offset
  -100                    that many offsets before the end of each partition
  -10m, -2d12h            that long ago
  2026-03-01T14:30        a date or time, local unless it ends in Z or +01:00
  @1772375400000          Unix milliseconds`

// ReadingAnnotation holds how the value of a flag was read, until a session can say so.
const ReadingAnnotation = "reading"

func parsePosition(f *pflag.FlagSet, name, text string) (kafkaadmin.Position, error) {
	now := time.Now()
	_ = f.SetAnnotation(name, ReadingAnnotation, []string{kafkaadmin.TimeReading(text, now)}) // The flag exists.
	return kafkaadmin.ParsePosition(text, now)
}

// Position declares a flag for a place in a log.
func Position(f *pflag.FlagSet, p *kafkaadmin.Position, name, usage string) {
	f.Func(name, usage, func(text string) (err error) {
		if strings.TrimSpace(text) == "" {
			return errors.New("expected " + kafkaadmin.PositionForms)
		}
		*p, err = parsePosition(f, name, text)
		return err
	})
}

// Time takes those positions that are times.
func Time(f *pflag.FlagSet, t *time.Time, name, usage string) {
	f.Func(name, usage, func(text string) error {
		position, err := parsePosition(f, name, text)
		parsed, isTime := position.Time()
		if err != nil || !isTime {
			return errors.New("expected a time, such as -2h, 2026-03-01T14:30 or @1772375400000")
		}
		*t = parsed
		return nil
	})
}

// Selections declares a repeatable --topic of the form TOPIC[:PARTITIONS].
func Selections(f *pflag.FlagSet, selections *[]kafkaadmin.Selection, usage string) {
	f.FuncP("topic", "t", usage+"; repeatable", func(text string) error {
		listed, err := kafkaadmin.ParseSelections(text)
		if err == nil && len(listed) == 0 { // An unset shell variable must not select all.
			_, err = kafkaadmin.ParseSelection("")
		}
		*selections = append(*selections, listed...)
		return err
	})
}

// NoWait declares --no-wait for a command that moves replicas.
func NoWait(f *pflag.FlagSet) *bool {
	return f.Bool("no-wait", false, "return once the moves have started")
}

// Format declares -o for a command outside this package that prints a table or JSON.
func Format(f *pflag.FlagSet) *string {
	format := output.FormatTable
	Choice(f, &format, "output", "o", "output `FORMAT`", output.FormatTable, output.FormatJSON)
	return &format
}

// Purge declares --purge for a command that deletes topics.
func Purge(f *pflag.FlagSet) *bool {
	return f.Bool("purge", false, "also remove the records from all recovery points, and wait for that")
}

// Limit declares --limit for the rows of a report.
func Limit(f *pflag.FlagSet, q *report.Query) {
	f.IntVarP(&q.Limit, "limit", "n", 20, "show the first `N`, or all for 0")
}

// AcceptCollisions is for the commands that bring records under another schema registry.
func AcceptCollisions(f *pflag.FlagSet, accepts *bool) {
	f.BoolVar(accepts, tenant.AcceptCollisionsKey, false, "go on even if the records' schema ids mean other schemas in their readers' registry")
}

// RegistryHelp is the help of a flag that names a schema registry.
const RegistryHelp = "the `URL` of a schema registry (default: the property schema.registry.url, or the cluster's own)"
