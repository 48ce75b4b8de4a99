package confluent

import (
	"flag"
	"fmt"
	"net/http/httptest"
	"testing"

	"chancery.example/chancery.git/services/schema"
)

const recordedSeeds = 20

var seeds = flag.Int("seeds", recordedSeeds, "how many histories to generate in each format; more than the default need CONFLUENT_CLASSPATH")

func TestOwnSchemasNoRace(t *testing.T) {
	histories := append(corners(), generated(*seeds)...)
	tally := compareAll(t, histories, answersTo(t, histories, "testdata/answers.jsonl"))
	for reason, want := range ownDifferences {
		if *seeds == recordedSeeds && tally[reason] != want {
			t.Errorf("got %d differences for %s, want %d", tally[reason], reason, want)
		}
	}
}

func TestClientSerializersAndConverters(t *testing.T) {
	if classpath() == "" {
		t.Skip("CONFLUENT_CLASSPATH is not set")
	}
	server := httptest.NewServer(newRegistry(t))
	defer server.Close()
	faults := runOracle(t, generated(*seeds), server.Listener.Addr().String())
	if len(faults) > 0 {
		t.Errorf("%s", faults)
	}
}

// comparison is that of one version.
type comparison struct {
	*testing.T
	registry *registry
	source   schema.Source
	want     answer
	// parsed is nil unless both sides accept the version.
	parsed *schema.Schema
	tally  map[string]int
}

func compareAll(t *testing.T, histories []history, answers map[string][]answer) map[string]int {
	tally := map[string]int{}
	for _, h := range histories {
		if len(answers[h.Name]) != len(h.Versions) {
			t.Fatalf("%s: got %d answers, want %d; record them again", h.Name, len(answers[h.Name]), len(h.Versions))
		}
		var previous comparison
		for i, source := range h.Versions {
			t.Run(fmt.Sprint(h.Name, "@", i+1), func(t *testing.T) {
				c := comparison{T: t, registry: newRegistry(t), source: source, want: answers[h.Name][i], tally: tally}
				c.acceptance()
				if c.parsed != nil {
					c.spellings(false)
					c.spellings(true)
				}
				if c.parsed != nil && previous.parsed != nil {
					c.identity(previous)
					c.verdict(c.parsed, previous.parsed, c.want.Backward)
					c.verdict(previous.parsed, c.parsed, c.want.Forward)
				}
				previous = c
			})
		}
	}
	for what, n := range tally {
		t.Logf("%5d %s", n, what)
	}
	return tally
}

func (c *comparison) acceptance() {
	c.tally["schemas"]++
	parsed, err := schema.Parse(c.source)
	switch {
	case err == nil && !c.want.Refused:
		c.parsed = parsed
	case err != nil && c.want.Refused:
		c.tally["refused by both"]++
	default:
		c.differs(acceptanceReason(c.source, err), "acceptance: got the error %v, want refused=%t", err, c.want.Refused)
	}
}

// differs fails the test unless there is a reason.
func (c *comparison) differs(reason, format string, args ...any) {
	if reason == "" {
		c.Errorf(format, args...)
		return
	}
	c.tally[reason]++
}

// spellings registers the text, as a pipeline does, and then sends what clients make of it.
func (c *comparison) spellings(normalize bool) {
	s := c.registry.subject("spellings", c.source, normalize)
	approved := s.register(c.source.Text)
	texts := []string{c.source.Text, approved.Schema, c.want.Printed.Text}
	if normalize {
		texts = append(texts, c.want.Normalized)
	}
	for _, text := range texts {
		c.tally["lookups"]++
		found := s.lookUp(text)
		if found.ID == 0 || found.ID != approved.ID {
			c.differs(lookupReasons[c.want.Name], "lookup with normalize=%t: got %+v for\n%s\nwant %+v", normalize, found, text, approved)
			return
		}
	}
	if c.want.Generated != nil {
		c.indexes(s, c.want.Printed)
		c.indexes(s, c.want.Generated)
	}
}

// indexes checks that each message is read as itself, with the id that a serializer gets.
func (c *comparison) indexes(s subject, sent *spelling) {
	registered := s.register(sent.Text)
	served, err := schema.Parse(schema.Source{Format: schema.Protobuf, Text: registered.Schema, Imports: c.source.Imports})
	if err != nil {
		c.Errorf("register: got %s (%v), want a version for\n%s", registered.Message, err, sent.Text)
		return
	}
	indexes := sent.Indexes
	if s.normalize {
		indexes = sent.NormalizedIndexes
	}
	for want, path := range indexes {
		c.tally["message indexes"]++
		got, err := served.RecordName(schema.AppendMessagePath(nil, path))
		if got != want {
			c.Errorf("indexes %v with normalize=%t: got %q (%v), want %s", path, s.normalize, got, err, want)
		}
	}
}

// identity checks that two normalized versions are one schema here exactly if they are one there.
func (c *comparison) identity(previous comparison) {
	first := c.registry.subject("identity", previous.source, true)
	second := c.registry.subject("identity", c.source, true)
	if fmt.Sprint(first.references) != fmt.Sprint(second.references) {
		return
	}
	c.tally["identities"]++
	got := first.register(previous.source.Text).ID == second.register(c.source.Text).ID
	want := previous.want.Normalized == c.want.Normalized
	if got != want {
		c.Errorf("identity: got same=%t, want %t for\n%s\n%s", got, want, previous.want.Normalized, c.want.Normalized)
	}
}

func (c *comparison) verdict(reader, writer *schema.Schema, want []string) {
	c.tally["verdicts"]++
	got := schema.Incompatibilities(reader, writer)
	if (len(got) == 0) != (len(want) == 0) {
		c.differs(verdictReason(reader, writer, got, want), "verdict: got %v, want %v\nreader %s\nwriter %s", got, want, reader.Text(), writer.Text())
	}
}
