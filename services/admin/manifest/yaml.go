package manifest

import (
	"bytes"
	"errors"
	"io"
	"iter"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/base/spelling"
	"chancery.example/chancery.git/services/base/yamlsyntax"
)

const (
	// MaxBytes bounds all files together.
	MaxBytes = 16 << 20
	// maxValues bounds what aliases and lists expand to.
	maxValues = 2_000_000
	// maxMarks bounds the memory for parsing one file.
	maxMarks = 2_500_000
	// maxMergeDepth bounds merges of merges, which also ends one that refers to itself.
	maxMergeDepth = 16
	maxErrors     = 100
)

// reader walks YAML and collects mistakes. After one, a method returns a zero value, so that the rest is still checked.
type reader struct {
	file   string
	values int
	errs   []error
}

func (r *reader) place(n *yaml.Node) Place { return Place{r.file, n.Line} }

func (r *reader) fail(n *yaml.Node, format string, args ...any) {
	if !r.stopped() {
		r.errs = append(r.errs, r.place(n).errorf(format, args...))
	}
}

func (r *reader) stopped() bool { return r.values > maxValues || len(r.errs) >= maxErrors }

// count notes one more value, and reports whether to go on.
func (r *reader) count(n *yaml.Node) bool {
	if r.values == maxValues {
		r.fail(n, "the files expand to more than %d values; split them, and apply each part by itself", maxValues)
	}
	r.values++
	return !r.stopped()
}

// documents returns the top-level value of each document in a file.
func (r *reader) documents(data []byte) (all []*yaml.Node) {
	if marks(data) > maxMarks {
		r.fail(&yaml.Node{Line: 1}, "the file has too many values; split it, and apply each part by itself")
		return nil
	}
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	for {
		var document yaml.Node
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			return all
		}
		if err != nil {
			line, message := yamlsyntax.Explain(data, err)
			r.fail(&yaml.Node{Line: line}, "%s", message)
			return nil
		}
		all = append(all, document.Content...)
	}
}

// marks estimates the values of a file by the characters that can begin one, before the library takes 170 bytes for each. An entry
// of a flow collection counts twice, since it may be a key with an empty value.
func marks(data []byte) (n int) {
	for i, c := range data {
		spaced := i+1 == len(data) || data[i+1] <= ' ' || data[i+1] >= 0x80
		if c == ',' || c == '{' {
			n += 2
		} else if c == '[' || spaced && (c == '-' || c == ':' || c == '?') {
			n++
		}
	}
	return n
}

func resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

func isNull(n *yaml.Node) bool { return resolve(n).Tag == "!!null" }

// text returns a scalar as it is written, so that 007, 1e3 and no stay what they look like.
func (r *reader) text(n *yaml.Node, what string) string {
	if !r.count(n) {
		return ""
	}
	v := resolve(n)
	switch {
	case v.Kind != yaml.ScalarNode || isNull(v):
		r.fail(n, "%s: expected a single value", what)
	case !strings.HasPrefix(v.Tag, "!!"):
		r.fail(n, "%s: the tag %s means nothing here; remove it", what, v.Tag)
	case v.Style == 0 && strings.IndexFunc(v.Value, yamlsyntax.IsPasted) >= 0:
		r.fail(n, "%s: %+.100q has a typographic quote or an invisible character; type it again, or put it in plain quotes if it is meant", what, v.Value)
	default:
		return v.Value
	}
	return ""
}

// texts returns a list of scalars, or the one scalar that stands in its place.
func (r *reader) texts(n *yaml.Node, what string) []string {
	if resolve(n).Kind != yaml.SequenceNode {
		return []string{r.text(n, what)}
	}
	return lists.Map(r.items(n, what), func(item *yaml.Node) string { return r.text(item, what) })
}

func (r *reader) items(n *yaml.Node, what string) []*yaml.Node {
	if resolve(n).Kind != yaml.SequenceNode && !isNull(n) {
		r.fail(n, "%s: expected a list, with a dash before each entry", what)
		return nil
	}
	if !r.count(n) {
		return nil
	}
	return resolve(n).Content
}

// entry is a key of a mapping, with its value.
type entry struct {
	name       string
	key, value *yaml.Node
}

// entries returns those of a mapping, and then those that it merges with << and does not have itself.
func (r *reader) entries(n *yaml.Node, what string) iter.Seq[entry] {
	return func(yield func(entry) bool) { r.merge(n, what, 0, map[string]bool{}, yield) }
}

// merge yields the entries of a mapping whose names are not in seen, and then those of the mappings that it merges. It returns false to
// end the whole walk.
func (r *reader) merge(n *yaml.Node, what string, depth int, seen map[string]bool, yield func(entry) bool) bool {
	mapping := resolve(n)
	switch {
	case !r.count(n) || isNull(n):
		return true
	case mapping.Kind != yaml.MappingNode:
		r.fail(n, "%s: expected lines of the form KEY: VALUE, with a space after the colon", what)
		return true
	case depth > maxMergeDepth:
		r.fail(n, "%s: merges are nested more than %d deep", what, maxMergeDepth)
		return false
	}
	var merged []*yaml.Node
	own := map[string]int{}
	for pair := range slices.Chunk(mapping.Content, 2) {
		if pair[0].Tag == "!!merge" && resolve(pair[1]).Kind == yaml.SequenceNode {
			merged = append(merged, resolve(pair[1]).Content...)
			continue
		} else if pair[0].Tag == "!!merge" {
			merged = append(merged, pair[1])
			continue
		}
		e := entry{r.text(pair[0], what), pair[0], pair[1]}
		if line, twice := own[e.name]; twice {
			r.fail(e.key, "%s: %.100q is given twice, first in line %d", what, e.name, line)
		}
		own[e.name] = e.key.Line
		if r.stopped() || !seen[e.name] && !yield(e) {
			return false
		}
		seen[e.name] = true
	}
	return !slices.ContainsFunc(merged, func(m *yaml.Node) bool { return !r.merge(m, what, depth+1, seen, yield) })
}

func (r *reader) unknown(e entry, what string, known []string) {
	if near := spelling.Nearest(strings.ToLower(e.name), known); near != "" {
		r.fail(e.key, "%s: unknown key %.100q, did you mean %s?", what, e.name, near)
	} else {
		r.fail(e.key, "%s: unknown key %.100q: expected one of %s", what, e.name, strings.Join(known, ", "))
	}
}

// number returns a whole number in its plain form.
func (r *reader) number(n *yaml.Node, what string, least, most int) value {
	text := r.text(n, what)
	i, err := strconv.Atoi(text)
	if err != nil || i < least || i > most {
		r.fail(n, "%s is %.100q: expected a whole number from %d to %d", what, text, least, most)
	}
	return value{text: strconv.Itoa(i), at: r.place(n)}
}
