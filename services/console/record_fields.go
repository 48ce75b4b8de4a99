package console

import (
	"context"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/admin/browse"
)

// This file takes a record apart into fields: its headers, and the members of a key or value that is JSON. Lists of records show fields
// as columns, and the export as CSV writes them.

// These bound the work for one record. What is deeper, or has a longer path, counts as one field.
const (
	maxFieldsVisited = 20_000
	maxFieldDepth    = 16
	maxPathBytes     = 300
)

// field is a part of a record. Its path is written as in a filter, without "record.": value.items[0].sku, headers["trace-id"].
type field struct {
	path, name string
	// text is JSON unless plain is set.
	text  string
	plain bool
	// leaf is unset for an object or a list whose members are fields too.
	leaf bool
}

var (
	identifier = regexp.MustCompile(`^[A-Za-z_]\w*$`)
	pathStep   = regexp.MustCompile(`\.(\w+)(\s*\()?|\[\s*(\d+|"(?:[^"\\]|\\.)*"|'[^'\\]*')\s*\]`)
	filterPath = regexp.MustCompile(`\brecord\.(key|value|headers)((?:` + pathStep.String() + `)+)`)
)

func memberPath(path, name string) string {
	if identifier.MatchString(name) {
		return path + "." + name
	}
	return path + "[" + strconv.Quote(name) + "]"
}

// pathsInFilter returns the fields that a filter names.
func pathsInFilter(filter string) (paths []string) {
	for _, match := range filterPath.FindAllStringSubmatch(filter, -1) {
		path := match[1]
	steps:
		for _, step := range pathStep.FindAllStringSubmatch(match[2], -1) {
			switch name, call, index := step[1], step[2], step[3]; {
			case call != "":
				break steps
			case name != "":
				path = memberPath(path, name)
			case index[0] == '\'':
				path = memberPath(path, strings.Trim(index, "'"))
			case index[0] == '"':
				name, _ = strconv.Unquote(index) // An escape that only CEL has gives an empty column.
				path = memberPath(path, name)
			default:
				path += "[" + index + "]"
			}
		}
		if path != match[1] {
			paths = append(paths, path)
		}
	}
	return paths
}

// eachField visits the fields of headers, key and value, and reports whether those were all. A key or value that is neither an
// object nor a list is one field.
func eachField(ctx context.Context, r *browse.Record, visit func(field)) (complete bool) {
	w := fieldWalk{visit: visit, left: maxFieldsVisited}
	for _, h := range r.Headers[:min(len(r.Headers), w.left)] {
		visit(field{path: memberPath("headers", clip(h.Key, maxPathBytes)), name: h.Key, text: plainText(browse.Decode(h.Value)), plain: true, leaf: true})
	}
	complete = len(r.Headers) <= w.left
	for i, d := range []browse.Decoded{r.DecodedKey(ctx), r.DecodedValue(ctx)} {
		if path := []string{"key", "value"}[i]; d.Structured() {
			w.text = d.Text
			w.tokens = json.NewDecoder(strings.NewReader(d.Text))
			w.tokens.UseNumber()
			complete = w.walk(path, "", 0) && complete
		} else {
			visit(field{path: path, text: plainText(d), plain: true, leaf: true})
		}
	}
	return complete
}

// plainText tells hex from text that looks like it.
func plainText(d browse.Decoded) string {
	if d.Format == browse.Hex {
		return "0x" + d.Text
	}
	return d.Text
}

// fieldWalk visits the values of a JSON text, each after its members. left is how many more it may visit.
type fieldWalk struct {
	text   string
	tokens *json.Decoder
	visit  func(field)
	left   int
}

// walk reads one JSON value, and reports whether it reached its end.
func (w *fieldWalk) walk(path, name string, depth int) bool {
	rest := strings.TrimLeft(w.text[w.tokens.InputOffset():], " \t\r\n,:")
	w.left--
	if w.left < 0 || rest == "" {
		return false
	}
	f := field{path: path, name: name, leaf: rest[0] != '{' && rest[0] != '[' || depth >= maxFieldDepth || len(path) > maxPathBytes}
	if f.leaf && w.tokens.Decode(new(json.RawMessage)) != nil || !f.leaf && !w.members(path, depth) {
		return false
	}
	f.text = w.text[len(w.text)-len(rest) : w.tokens.InputOffset()]
	if rest[0] == '"' {
		f.plain = json.Unmarshal([]byte(f.text), &f.text) == nil
	}
	w.visit(f)
	return true
}

func (w *fieldWalk) members(path string, depth int) bool {
	opening, err := w.tokens.Token()
	for i := 0; err == nil && w.tokens.More(); i++ {
		member := path + "[" + strconv.Itoa(i) + "]"
		name := ""
		if opening == json.Delim('{') {
			token, _ := w.tokens.Token() // An error recurs in walk.
			name, _ = token.(string)
			member = memberPath(path, clip(name, maxPathBytes))
		}
		if !w.walk(member, name, depth+1) {
			return false
		}
	}
	_, err = w.tokens.Token()
	return err == nil
}
