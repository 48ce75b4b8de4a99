package promises

import (
	"slices"
	"strings"
	"sync"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/slots"
)

// table explains its own format.
const table = "testdata/commands.txt"

// line is a command line of the table.
type line struct {
	number int
	text   string
	fails  bool
	varies []string
	// intended has the differences from each version.
	intended map[string][]string
}

func readTable(t *testing.T) (lines []*line) {
	last := &line{}
	var differing []string
	for i, text := range strings.Split(read(t, table), "\n") {
		switch word, rest, _ := strings.Cut(text, " "); {
		case text == "", word == "#":
		case word == "$", word == "!":
			last = &line{number: i + 1, text: rest, fails: word == "!", intended: map[string][]string{}}
			lines = append(lines, last)
			differing = nil
		case word == "varies":
			last.varies = strings.Fields(rest)
		case word == "unlike" && strings.Contains(strings.TrimSpace(rest), ": "):
			versions, _, _ := strings.Cut(rest, ":")
			differing = strings.Fields(versions)
		case word == "" && len(differing) > 0:
			for _, version := range differing {
				last.intended[version] = append(last.intended[version], strings.TrimSpace(rest))
			}
		default:
			t.Fatalf("%s:%d: got %q, want one of the forms at the top of the file", table, i+1, text)
		}
	}
	return lines
}

func TestCommandLinesDoTheSame(t *testing.T) {
	all := releases(t)
	lines := readTable(t)
	slots.Serial(t)
	var current map[*line]outcome
	released := make([]map[*line]outcome, len(all))
	var playing sync.WaitGroup
	for i, r := range all {
		playing.Go(func() {
			t.Run(r.version, func(t *testing.T) { released[i] = startCluster(t, r.binary).play(t, lines) })
		})
	}
	t.Run("this build", func(t *testing.T) {
		c := startCluster(t, testkit.Binary(t))
		current = c.play(t, lines)
		c.checkRoutesAreServed(t)
	})
	playing.Wait()
	if current == nil {
		t.Fatal("this build has not played the table")
	}
	for _, l := range lines {
		got := current[l]
		// A mistyped line would fail alike with all binaries.
		if (got.exitCode != 0) != l.fails {
			t.Errorf("%s:%d: %s\ngot exit code %d, want a failure: %v\n%s", table, l.number, l.text, got.exitCode, l.fails, got.messages)
		}
		for i, r := range all {
			want, hasRun := released[i][l]
			if !hasRun {
				continue
			}
			found := differences(want, got)
			intended := l.intended[r.version]
			wrong := slices.Concat(onlyIn(found, intended, "  "), onlyIn(intended, found, "  listed, but not found: "))
			if len(wrong) > 0 {
				t.Errorf("%s:%d: %s\nunlike %s:\n%s\n%s", table, l.number, l.text, r.version, strings.Join(wrong, "\n"), got.messages)
			}
		}
	}
}
