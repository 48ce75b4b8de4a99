package promises

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// outcome is what a command line has done.
type outcome struct {
	exitCode int
	// output has each value of the standard output by its path.
	output  map[string]string
	changes []string
	// messages are for people, and are not compared.
	messages string
}

// differences returns what a script that was written for a release would notice. An added field of JSON is no difference.
func differences(released, current outcome) (found []string) {
	if released.exitCode != current.exitCode {
		found = append(found, fmt.Sprintf("exit code: %d -> %d", released.exitCode, current.exitCode))
	}
	for _, path := range slices.Sorted(maps.Keys(released.output)) {
		parent := path[:max(0, strings.LastIndexAny(path, ".["))]
		isReported := released.output[parent] != current.output[parent] && current.output[path] == ""
		if released.output[path] != current.output[path] && !isReported {
			found = append(found, fmt.Sprintf("%s: %s -> %s", path, released.output[path], cmp.Or(current.output[path], "nothing")))
		}
	}
	return slices.Concat(found,
		onlyIn(released.changes, current.changes, "only the release "), onlyIn(current.changes, released.changes, "only this build "))
}

// onlyIn returns the items of one list that another lacks, each after a label.
func onlyIn(list, other []string, label string) (found []string) {
	for _, item := range list {
		if !slices.Contains(other, item) {
			found = append(found, label+item)
		}
	}
	return found
}

// tenantMark matches what generalize puts in the place of a prefix.
var tenantMark = regexp.MustCompile(`\([a-z]+\)`)

// flatten takes a sequence of JSON values apart. Other text is one value. Of a field that varies, only the presence counts.
func flatten(text string, varies []string) map[string]string {
	values := map[string]string{}
	var add func(path string, value any)
	add = func(path string, value any) {
		switch v := value.(type) {
		case map[string]any:
			values[path] = "an object"
			for key, field := range v {
				if slices.Contains(varies, key) {
					field = "anything"
				}
				add(path+"."+key, field)
			}
		case []any:
			values[path] = fmt.Sprint("a list of ", len(v))
			// Prefixes are random, so only the order within a tenant is the same in two clusters.
			tenantOf := func(item any) string { return tenantMark.FindString(fmt.Sprint(item)) }
			slices.SortStableFunc(v, func(a, b any) int { return strings.Compare(tenantOf(a), tenantOf(b)) })
			for i, item := range v {
				add(fmt.Sprintf("%s[%d]", path, i), item)
			}
		case string:
			values[path] = fmt.Sprintf("%q", v)
		default:
			values[path] = fmt.Sprint(v)
		}
	}
	add("output", decode(text))
	return values
}

func decode(text string) any {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	var documents []any
	for {
		var document any
		switch err := decoder.Decode(&document); {
		case errors.Is(err, io.EOF) && len(documents) > 0:
			return documents
		case err != nil:
			return text
		}
		documents = append(documents, document)
	}
}

func TestWhichOutputsDiffer(t *testing.T) {
	for _, c := range []struct{ released, current, want string }{
		{`{"a": 1}`, `{"a": 1, "b": 2}`, ""},
		{`{"a": {"b": 1}}`, `{"c": {"b": 1}}`, "output[0].a: an object -> nothing"},
		{`{"a": 1}`, `{"a": "1"}`, `output[0].a: 1 -> "1"`},
		{`{"id": 1}`, `{"id": 2}`, ""},
		{`{"id": 1}`, `{}`, `output[0].id: "anything" -> nothing`},
		{`[1]`, `[1, 2]`, "output[0]: a list of 1 -> a list of 2"},
		{`[]`, `null`, "output[0]: a list of 0 -> <nil>"},
		{`[1, 2]`, `[2, 1]`, "output[0][0]: 1 -> 2; output[0][1]: 2 -> 1"},
		{`["(a)x", "(b)x"]`, `["(b)x", "(a)x"]`, ""},
		{"", "orders", `output: "" -> "orders"`},
	} {
		printing := func(text string) outcome { return outcome{output: flatten(text, []string{"id"})} }
		if got := strings.Join(differences(printing(c.released), printing(c.current)), "; "); got != c.want {
			t.Errorf("%s and %s: got %q, want %q", c.released, c.current, got, c.want)
		}
	}
}
