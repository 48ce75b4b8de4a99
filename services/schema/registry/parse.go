package registry

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"chancery.example/chancery.git/services/schema"
)

// maxCachedBytes bounds the texts of the parsed schemas that are kept. Parsed, they take some tens of times as much.
const maxCachedBytes = 2 << 20

// parser keeps some parsed schemas. It is safe for concurrent use.
type parser struct {
	parse func(schema.Source) (*schema.Schema, error)

	mu     sync.Mutex
	cached map[digest]*parsed
	bytes  int
}

type parsed struct {
	*schema.Schema
	// meaning is equal for the texts that tools make of one schema, normalized or not.
	meaning digest
	bytes   int
}

func (p *parser) forget() {
	p.cached = nil
	p.bytes = 0
}

func (p *parser) get(d digest) *parsed {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cached[d]
}

func (p *parser) put(d digest, x *parsed) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cached == nil {
		p.cached = map[digest]*parsed{}
	}
	if p.cached[d] != nil {
		return
	}
	for other, old := range p.cached {
		if p.bytes+x.bytes <= maxCachedBytes {
			break
		}
		delete(p.cached, other)
		p.bytes -= old.bytes
	}
	p.cached[d] = x
	p.bytes += x.bytes
}

// parse reads a request's schema, or one that is stored and may therefore break rules that its registry did not have.
func (s *State) parse(c content, stored bool) (*parsed, error) {
	// Metadata and rules do not change how a text parses, so the cache's key has the strictness in their place.
	c.Metadata = encode(stored)
	c.RuleSet = nil
	d := c.digest()
	if p := s.parser.get(d); p != nil {
		return p, nil
	}
	source := schema.Source{Format: c.Format, Text: c.Text, Stored: stored}
	if err := s.resolve(&source, c.References, map[string]bool{}); err != nil {
		return nil, err
	}
	result, err := s.parser.parse(source)
	if err != nil {
		return nil, err
	}
	meaning := content{Format: c.Format, References: sortedByName(c.References), Text: result.NormalizedKey()}
	p := &parsed{Schema: result, meaning: meaning.digest(), bytes: len(c.Text) + recordOverheadBytes}
	for _, i := range source.Imports {
		p.bytes += len(i.Text)
	}
	s.parser.put(d, p)
	return p, nil
}

func sortedByName(references []reference) []reference {
	return slices.SortedFunc(slices.Values(references), func(a, b reference) int { return cmp.Compare(a.Name, b.Name) })
}

// recordNames keeps the names beyond the cache of parsed schemas, since one list of subjects can need those of all schemas.
func (s *State) recordNames(e *entry) []string {
	if known := e.names.Load(); known != nil {
		return *known
	}
	p, err := s.parse(e.content, true)
	if err != nil {
		return nil
	}
	names := p.RecordNames()
	e.names.Store(&names)
	return names
}

// resolve adds references to a source, each after its own.
func (s *State) resolve(source *schema.Source, references []reference, seen map[string]bool) error {
	for _, r := range references {
		if seen[r.Name] {
			continue
		}
		v := s.version(r.Subject, r.Version)
		seen[r.Name] = true
		switch {
		case len(seen) > schema.MaxImports:
			return fmt.Errorf("%w: it depends on more than %d schemas", schema.ErrLimit, schema.MaxImports)
		case v == nil:
			return fmt.Errorf("%w: it refers to version %d of subject '%s', which does not exist", schema.ErrInvalid, r.Version, r.Subject)
		case v.Format != source.Format:
			return fmt.Errorf("%w: it is %s and refers to subject '%s', which is %s", schema.ErrInvalid, source.Format, r.Subject, v.Format)
		}
		if err := s.resolve(source, v.References, seen); err != nil {
			return err
		}
		source.Imports = append(source.Imports, schema.Import{Name: r.Name, Text: v.Text})
	}
	return nil
}

// meaning returns the versions of a subject that are the same schema as a parsed one.
func (s *State) meaning(name string, p *parsed) []*version {
	sub := s.subjects[name]
	if sub == nil {
		return nil
	}
	sub.mu.Lock()
	defer sub.mu.Unlock()
	if sub.byMeaning == nil {
		sub.byMeaning = map[digest][]*version{}
		sub.unparsed = sub.versions
	}
	for _, v := range sub.unparsed {
		if own, err := s.parse(v.content, true); err == nil {
			sub.byMeaning[own.meaning] = append(sub.byMeaning[own.meaning], v)
		}
	}
	sub.unparsed = nil
	return sub.byMeaning[p.meaning]
}

// merge lays metadata or rule sets over each other, the last on top. The result has one spelling, and is nil if it says nothing.
func merge(layers ...json.RawMessage) json.RawMessage {
	var merged any
	for _, layer := range layers {
		if len(layer) > 0 {
			value, _ := schema.Unmarshal(string(layer)) // It is a field of valid JSON.
			merged = overlay(merged, value)
		}
	}
	fields, _ := merged.(map[string]any)
	for name, value := range fields {
		if text := string(encode(value)); text == "{}" || text == "[]" || text == "null" {
			delete(fields, name)
		}
	}
	if len(fields) == 0 {
		return nil
	}
	return encode(fields)
}

// overlay merges objects by field, and lists by value or, for rules, by name.
func overlay(below, above any) any {
	switch top := above.(type) {
	case nil:
		return below
	case map[string]any:
		if fields, ok := below.(map[string]any); ok {
			for name, value := range top {
				fields[name] = overlay(fields[name], value)
			}
			return fields
		}
	case []any:
		if items, ok := below.([]any); ok {
			replaced := map[string]bool{}
			for _, item := range top {
				replaced[itemName(item)] = true
			}
			return append(slices.DeleteFunc(items, func(item any) bool { return replaced[itemName(item)] }), top...)
		}
	}
	return above
}

func itemName(item any) string {
	if rule, ok := item.(map[string]any); ok {
		item = rule["name"]
	}
	return string(encode(item))
}

// covers reports whether a request's metadata or rules are the stored ones. A serializer sends none, and that matches any.
func covers(stored, asked, merged json.RawMessage) bool {
	return asked == nil || bytes.Equal(stored, merged) || bytes.Equal(stored, asked)
}
