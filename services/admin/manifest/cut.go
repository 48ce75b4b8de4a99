package manifest

import (
	"bytes"
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"
)

// isOmitted reports whether nothing stands in the place of a value, not even null.
func isOmitted(n *yaml.Node) bool { return isNull(n) && n.Value == "" }

// checkValue doubts a key that exists only to hold other lines, and has none. yq and jq print null for a key that their input lacks.
func (p *parser) checkValue(name string, key, value *yaml.Node) {
	if isNull(value) {
		text := fmt.Sprintf("%.100q has no value, as if the file were cut off; complete it, or remove the line", name)
		p.doubts = append(p.doubts, doubt{at: p.place(key), text: text})
	}
}

// checkEnd doubts a file that is missing, or that ends where people do not end one. A cut between two whole entries cannot be told.
func (p *parser) checkEnd(f File, documents []*yaml.Node) {
	add := func(line int, text string) { p.doubts = append(p.doubts, doubt{at: Place{f.Name, line}, text: text}) }
	if f.Skipped != "" {
		add(0, f.Skipped)
		return
	}
	if len(documents) == 0 {
		add(0, "the file is empty or has only comments; restore it, remove it, or write {} into it")
		return
	}
	if i := slices.IndexFunc(documents, func(n *yaml.Node) bool { return isNull(n) && !isOmitted(n) }); i >= 0 {
		add(documents[i].Line, "the document is null, as if a program had not found it; restore it, remove it, or write {} in its place")
		return
	}
	last := documents[len(documents)-1]
	if isOmitted(last) {
		add(0, "nothing follows the last ---, as if the file were cut off; complete it, or remove that line")
		return
	}
	// Programs write JSON, and people write a single line, without a line break. Their brackets show that they are whole.
	breaks := bytes.Count(f.Data, []byte("\n"))
	closed := last.Style == yaml.FlowStyle || breaks == 0 && bytes.HasSuffix(f.Data, []byte("}"))
	if !closed && !bytes.HasSuffix(f.Data, []byte("\n")) && !bytes.HasSuffix(f.Data, []byte("\r")) {
		add(breaks+1, "the file ends within a line, as if it were cut off; if it is whole, end it with a line break")
	}
	for len(last.Content) > 0 {
		last = last.Content[len(last.Content)-1]
	}
	if r := p.bare; r != nil && r.at == p.place(last) {
		text := fmt.Sprintf("the file ends after the name of %s, as if it were cut off; if it is whole, write {} after the name", r)
		p.doubts = append(p.doubts, doubt{r.at, text, r.id})
	}
}
