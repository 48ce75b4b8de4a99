package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
)

// choice is a flag with a fixed set of values.
type choice struct {
	value   *string
	choices []string
}

func (c choice) String() string { return *c.value }

func (choice) Type() string { return "string" }

func (c choice) Set(text string) error {
	i := slices.IndexFunc(c.choices, func(s string) bool { return strings.EqualFold(s, text) })
	if i < 0 {
		return fmt.Errorf("expected %s", oneOf(c.choices))
	}
	*c.value = c.choices[i]
	return nil
}

func oneOf(choices []string) string {
	last := len(choices) - 1
	return strings.TrimPrefix(strings.Join(choices[:last], ", ")+" or "+choices[last], " or ")
}

func choiceFlag(f *pflag.FlagSet, value *string, name, short, usage string, choices ...string) {
	f.VarP(choice{value, choices}, name, short, usage+": "+oneOf(choices))
}

func compressionFlag(f *pflag.FlagSet, name *string) {
	choiceFlag(f, name, "compression", "z", "the `CODEC`", "none", "gzip", "snappy", "lz4", "zstd")
}

func codecNamed(name string) kgo.CompressionCodec {
	return map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}[name]
}

func pairsFlag(f *pflag.FlagSet, pairs map[string]string, name, short, usage string) {
	f.FuncP(name, short, usage+"; repeatable", func(text string) error {
		key, value, ok := strings.Cut(text, "=")
		if !ok || key == "" {
			return errors.New("expected KEY=VALUE")
		}
		pairs[key] = value
		return nil
	})
}

const positionHelp = `A POSITION is one of:

  start, end              the ends of the log
  1200                    an offset
  -100                    that many offsets before the end of each partition
  -10m, -2d12h            that long ago
  2026-03-01T14:30        a date or time, local unless it ends in Z or +01:00
  @1772375400000          Unix milliseconds`

// readingAnnotation holds how the value of a flag was read, until a session can say so.
const readingAnnotation = "reading"

func parsePosition(f *pflag.FlagSet, name, text string) (kafkaadmin.Position, error) {
	now := time.Now()
	_ = f.SetAnnotation(name, readingAnnotation, []string{kafkaadmin.TimeReading(text, now)}) // The flag exists.
	return kafkaadmin.ParsePosition(text, now)
}

func positionFlag(f *pflag.FlagSet, p *kafkaadmin.Position, name, usage string) {
	f.Func(name, usage, func(text string) (err error) {
		if strings.TrimSpace(text) == "" {
			return errors.New("expected " + kafkaadmin.PositionForms)
		}
		*p, err = parsePosition(f, name, text)
		return err
	})
}

// timeFlag takes those positions that are times.
func timeFlag(f *pflag.FlagSet, t *time.Time, name, usage string) {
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

func selectionsFlag(f *pflag.FlagSet, selections *[]kafkaadmin.Selection, usage string) {
	f.FuncP("topic", "t", usage+"; repeatable", func(text string) error {
		s, err := kafkaadmin.ParseSelection(text)
		*selections = append(*selections, s)
		return err
	})
}

func noWaitFlag(f *pflag.FlagSet) *bool {
	return f.Bool("no-wait", false, "return once the moves have started")
}

func parseSelections(args []string) ([]kafkaadmin.Selection, error) {
	selections, err := lists.Try(args, kafkaadmin.ParseSelection)
	return selections, asUsage(err)
}

// mapped is lists.Map, but never returns nil, which JSON would show as null.
func mapped[T, U any](items []T, f func(T) U) []U {
	if len(items) == 0 {
		return []U{}
	}
	return lists.Map(items, f)
}

// require is cobra's MarkFlagRequired with a message that shows the usage line.
func (s *session) require(flags ...string) error {
	for _, name := range flags {
		if !s.cmd.Flags().Changed(name) {
			return usagef("missing --%s: expected %s", name, s.cmd.UseLine())
		}
	}
	return nil
}

// exclusive refuses the first flag together with any of the others.
func (s *session) exclusive(flags ...string) error {
	given := lists.Filter(flags, s.cmd.Flags().Changed)
	if len(given) > 1 && given[0] == flags[0] {
		return usagef("--%s and --%s cannot be combined", given[0], given[1])
	}
	return nil
}

// FormatFlag declares -o for a command outside this package that prints a table or JSON.
func FormatFlag(f *pflag.FlagSet) *string {
	format := formatTable
	choiceFlag(f, &format, "output", "o", "output `FORMAT`", formatTable, formatJSON)
	return &format
}
