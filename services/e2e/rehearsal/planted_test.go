package rehearsal

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/testkit"
)

// records parses "KEY=VALUE,KEY=VALUE@SECOND".
func records(text string) (all []*kgo.Record) {
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' }) {
		key, rest, _ := strings.Cut(item, "=")
		value, at, _ := strings.Cut(rest, "@")
		second, _ := strconv.ParseInt(at, 10, 64)
		all = append(all, &kgo.Record{Key: []byte(key), Value: []byte(value), Timestamp: time.Unix(second, 0)})
	}
	return all
}

func TestPlantedWrongResultsAreFound(t *testing.T) {
	sent := map[string]sending{"0": {"a", time.Unix(1, 0)}, "1": {"b", time.Unix(2, 0)}, "2": {value: "c"}}
	input := func(text string) error { return compareInput(sent, records(text)) }
	totals := func(text string) error { return compareTotals(records("0=ann 5,1=bob 6,2=ann 7"), records(text)) }
	jobs := func(text string) error { return compareJobs(sent, records("0=a,1=b"), records(text)) }
	repeats := func(text string) error {
		queued := records("0=" + longJobMs + "@10,1=" + longJobMs + "@40")
		_, err := compareRepeats(queued, records(text), []span{{time.Unix(20, 0), time.Unix(30, 0)}})
		return err
	}
	type table = map[string]string
	rows := func(topics table) error { return compareRows(table{"t/1": "x"}, topics) }
	ends := func(got ...int64) error {
		return compareEnds(offsets{"t": got}, offsets{"t": {4, 4}}, offsets{"t": {4, 8}})
	}
	goroutines := func(counts ...int) error { return compareGoroutines(map[string][]int{gateway: counts}) }

	for _, c := range []struct {
		name string
		got  error
		want string
	}{
		{"the whole input", input("1=b,0=a,2=c"), ""},
		{"input without what was not acknowledged", input("0=a,1=b"), ""},
		{"lost input", input("0=a,2=c"), "lacks the acknowledged record 1"},
		{"repeated input", input("0=a,1=b,1=b"), "record 1 twice"},
		{"changed input", input("0=a,1=x"), `record 1 as "x"`},
		{"foreign input", input("0=a,1=b,9="), "record 9"},
		{"no input", compareInput(nil, nil), "empty"},

		{"totals in any order of the orders", totals("ann=1 7,bob=1 6,ann=2 12"), ""},
		{"a lost order", totals("ann=1 5,bob=1 6"), `"ann 7" was never counted`},
		{"an order in place of another", totals("ann=1 5,bob=1 6,ann=2 10"), "no order explains"},
		{"a repeated total", totals("ann=1 5,ann=1 5,bob=1 6,ann=2 12"), "no order explains"},
		{"a lost state", totals("ann=1 5,bob=1 6,ann=1 7"), "no order explains"},
		{"a wrong count", totals("ann=1 5,bob=1 6,ann=3 12"), "no order explains"},
		{"totals ahead of the input", totals("ann=1 5,bob=1 6,ann=2 12,bob=2 14"), "no order explains"},

		{"jobs that were done at least once", jobs("1=b,0=a,0=a,2=c"), ""},
		{"a lost job", jobs("0=a,0=a"), "job 1 was never done"},
		{"a wrong result", jobs("0=a,1=a"), "job 1 has the result"},
		{"a repeat across a disturbance", repeats("0=@18,0=@35,1=@48"), ""},
		{"a repeat before a disturbance", repeats("0=@18,0=@19,1=@48"), "job 0 of 5000 ms was done 2 times"},
		{"a repeat after a disturbance", repeats("0=@18,1=@48,1=@56"), "job 1 of 5000 ms was done 2 times"},
		{"only disturbed jobs", repeats("0=@25"), "no long job"},

		{"equal rows", rows(table{"t/1": "x"}), ""},
		{"a lost insert", rows(nil), `row t/1 is ""`},
		{"a lost update", rows(table{"t/1": "w"}), `row t/1 is "w"`},
		{"a lost delete", rows(table{"t/1": "x", "t/2": "y"}), "row t/2 is in no table"},
		{"no rows", compareRows(nil, nil), "empty"},

		{"ends within their bounds", ends(4, 6), ""},
		{"a short partition", ends(4, 3), "t-1 ends at 3"},
		{"a long partition", ends(5, 8), "t-0 ends at 5"},
		{"a lost partition", ends(4), "has 1 partitions"},

		{"a burst of goroutines", goroutines(100, 100, 400, 100, 110, 400), ""},
		{"a leak of goroutines", goroutines(100, 120, 140, 160, 180, 200), "from 120 to 180"},
	} {
		if (c.got == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(c.got), c.want) {
			t.Errorf("%s: got %v, want %q", c.name, c.got, c.want)
		}
	}
}

func TestVerdict(t *testing.T) {
	expected := []expectedFailure{{check: "listed", symptom: "refused"}, {check: "racy", symptom: "refused", race: true}}
	refused := errors.New("it was refused")
	lost := errors.New("it was lost")
	for _, c := range []struct {
		check  string
		err    error
		word   string
		passed bool
	}{
		{"other", nil, "ok", true},
		{"other", refused, "FAILED", false},
		{"listed", refused, "known", true},
		{"listed", lost, "FAILED", false},
		{"listed", nil, "FIXED", false},
		{"racy", refused, "known", true},
		{"racy", lost, "FAILED", false},
		{"racy", nil, "ok", true},
	} {
		table, passed := verdict([]outcome{{check: c.check, err: c.err}, {check: "last"}}, expected)
		if passed != c.passed || !strings.HasPrefix(table, c.word) {
			t.Errorf("%s with %v: got passed=%t and\n%swant passed=%t and %s", c.check, c.err, passed, table, c.passed, c.word)
		}
	}
	if _, passed := verdict(nil, nil); passed {
		t.Error("got a pass without any check, want a failure")
	}
}

func TestAFailureReachesItsCheck(t *testing.T) {
	err := try(t, func(t testing.TB) {
		together(t, []error{nil, errors.New("planted")}, testkit.Must)
		t.Fatal("the check has gone on")
	})
	if fmt.Sprint(err) != "planted" {
		t.Errorf("got %v, want the planted error", err)
	}
}

func TestLongestPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p progress
		p.setTiming(true)
		time.Sleep(time.Hour)
		p.add(1)
		time.Sleep(3 * time.Second)
		p.add(0)
		time.Sleep(4 * time.Second)
		p.setTiming(false)
		time.Sleep(time.Hour)
		p.setTiming(true)
		p.add(1)
		if got := p.String(); got != "7.0 s" {
			t.Errorf("got a pause of %s, want 7.0 s", got)
		}
	})
}

func TestSeedsOrderTheEvents(t *testing.T) {
	order := func(seed uint64) (names string) {
		for _, e := range schedule(seed) {
			if e.judged && !strings.Contains(names, upgradeEvent) {
				t.Errorf("seed %d: got %s before the upgrade", seed, e.name)
			}
			names += e.name + " "
		}
		return names
	}
	orders := map[string]bool{}
	for seed := range uint64(20) {
		first := order(seed)
		t.Logf("seed %d: %s", seed, first)
		if again := order(seed); again != first {
			t.Errorf("seed %d: got %s and then %s", seed, first, again)
		}
		orders[first] = true
	}
	if len(orders) < 15 {
		t.Errorf("got %d orders from 20 seeds, want at least 15", len(orders))
	}
}

func TestAQueueMayRepeatOnlyAFewJobs(t *testing.T) {
	for results, passes := range map[string]bool{"0=a,1=a,2=a,3=a,0=a,0=a": true, "0=a,1=a,2=a,3=a,0=a,1=a": false} {
		if err := compareEffort(records(results)); (err == nil) != passes {
			t.Errorf("%s: got %v, want it to pass: %v", results, err, passes)
		}
	}
}
