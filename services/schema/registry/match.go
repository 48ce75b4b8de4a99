package registry

import (
	"fmt"

	"chancery.example/chancery.git/services/schema"
)

// likeness says how well a stored version can stand for a request's schema.
type likeness int8

const (
	unlike likeness = iota
	// usable is enough for a client that cannot add a version: none of its records is read wrongly with the stored one.
	usable
	sameSchema
	sameText
)

// compare takes a version that has the draft's normalized key and references.
func (c *call) compare(d *draft, v *version) likeness {
	if v.Text == d.Text {
		return sameText
	}
	stored, err := c.parse(v.content, true)
	if err != nil {
		return unlike
	}
	fit := schema.CompareIndexes(stored.Schema, d.parsed.Schema)
	sameOrder := d.normalized || stored.Key() == d.parsed.Key()
	switch {
	case fit == schema.OtherMessages:
		d.hint = fmt.Sprintf(" Version %d differs in whether the entries of maps count as nested messages, so records would be read as "+
			"other messages. Register the client's own form of the schema, or set normalize.schemas=true in Java.", v.number)
		return unlike
	case sameOrder && fit == schema.SameMessages:
		return sameSchema
	case sameOrder, v.Text == stored.Normalized(): // A version that was normalized has lost the order in which it was written.
		return usable
	}
	return unlike
}

// find returns the subject's version that is the draft's schema: preferably one that is not deleted, is more alike, and is newer.
func (c *call) find(d *draft, least likeness, fits func(*version) bool) (best *version) {
	var bestLikeness likeness
	for _, v := range c.meaning(c.subject, d.parsed) {
		if !fits(v) || !d.hasRulesOf(v.entry) {
			continue
		}
		like := c.compare(d, v)
		var better bool
		switch {
		case like < least:
		case best == nil:
			better = true
		case v.deleted != best.deleted:
			better = best.deleted
		case like != bestLikeness:
			better = like > bestLikeness
		default:
			better = v.number > best.number
		}
		if better {
			best = v
			bestLikeness = like
		}
	}
	return best
}
