package manifest

import (
	"bytes"
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"
)

// A file that was cut off is often still valid YAML, and --prune would remove what its lost part declared. The checks here record
// each sign of that as a doubt; Target.Guard refuses a plan that has a doubt and destroys something. A cut between two whole
// entries leaves no sign.

// isOmitted reports whether nothing stands in the place of a value, not even null.
func isOmitted(n *yaml.Node) bool { return isNull(n) && n.Value == "" }

func isWrittenNull(n *yaml.Node) bool { return isNull(n) && !isOmitted(n) }

func (p *parser) addDoubt(at Place, text string) {
	p.doubts = append(p.doubts, doubt{at: at, text: text})
}

// checkValue is for a key that exists only to hold other lines. yq and jq print null for a key that their input lacks.
func (p *parser) checkValue(name string, key, value *yaml.Node) {
	if isNull(value) {
		p.addDoubt(p.place(key), fmt.Sprintf("%.100q has no value, as if the file were cut off; complete it, or remove the line", name))
	}
}

// checkEnd looks for a file that is missing, or that ends where people do not end one.
func (p *parser) checkEnd(f File, documents []*yaml.Node) {
	wholeFile := Place{f.Name, 0}
	if f.Skipped != "" {
		p.addDoubt(wholeFile, f.Skipped)
		return
	}
	if len(documents) == 0 {
		p.addDoubt(wholeFile, "the file is empty or has only comments; restore it, remove it, or write {} into it")
		return
	}
	if i := slices.IndexFunc(documents, isWrittenNull); i >= 0 {
		const text = "the document is null, as if a program had not found it; restore it, remove it, or write {} in its place"
		p.addDoubt(Place{f.Name, documents[i].Line}, text)
		return
	}
	lastDocument := documents[len(documents)-1]
	if isOmitted(lastDocument) {
		p.addDoubt(wholeFile, "nothing follows the last ---, as if the file were cut off; complete it, or remove that line")
		return
	}
	p.checkLastLine(f, lastDocument)
	p.checkLastResource(lastDocument)
}

// checkLastLine looks for a cut within a line, which can turn "partitions: 12" into "partitions: 1".
func (p *parser) checkLastLine(f File, lastDocument *yaml.Node) {
	if bytes.HasSuffix(f.Data, []byte("\n")) || bytes.HasSuffix(f.Data, []byte("\r")) {
		return
	}
	// Programs write JSON, and people write a single line, without a line break. Their brackets show that they are whole.
	lines := 1 + bytes.Count(f.Data, []byte("\n"))
	isInBrackets := lastDocument.Style == yaml.FlowStyle
	isOneClosedLine := lines == 1 && bytes.HasSuffix(f.Data, []byte("}"))
	if isInBrackets || isOneClosedLine {
		return
	}
	p.addDoubt(Place{f.Name, lines}, "the file ends within a line, as if it were cut off; if it is whole, end it with a line break")
}

// checkLastResource looks for a cut between a resource's name and its settings.
func (p *parser) checkLastResource(lastDocument *yaml.Node) {
	r := p.lastWithoutSettings
	if r == nil || r.at != p.place(lastNode(lastDocument)) {
		return
	}
	text := fmt.Sprintf("the file ends after the name of %s, as if it were cut off; if it is whole, write {} after the name", r)
	p.doubts = append(p.doubts, doubt{at: r.at, text: text, about: r.id})
}

// lastNode returns the node with which the text of n ends.
func lastNode(n *yaml.Node) *yaml.Node {
	for len(n.Content) > 0 {
		n = n.Content[len(n.Content)-1]
	}
	return n
}
