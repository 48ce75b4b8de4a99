package registry

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka/acl"
	"chancery.example/chancery.git/services/schema"
)

const (
	// A break is an event after which records may carry ids that the topic lacks, such as a failover or a restore from a backup. The
	// first new id after a break skips minSkip ids, plus a distance that is taken from the clock. That distance grows by one every
	// skipStepMs, which is 100 a second, and starts over at skipSpread, after about 28 hours.
	//
	// The clock keeps two restores of one backup apart, which know nothing of each other. If the second issues its first id a minute after
	// the first did, it begins 6,000 ids higher. So their ids overlap only if schemas are registered faster than the distance grows. After
	// the distance has started over, 1,000 new ids on each side overlap with a chance of 1 in 5,000.
	minSkip    = 1_000_000
	skipSpread = 10_000_000
	skipStepMs = 10
	// spreadMark is the subject of the mark which notes that a tenant's ids have made their one skip to a random place.
	spreadMark = markPrefix + "spread"
	// maxMessages bounds the incompatibilities in a response.
	maxMessages = 50
)

// draft is the schema in a request's body.
type draft struct {
	// asked is the body as the client has sent it.
	asked view
	// content is what would be stored.
	content
	parsed     *parsed
	normalized bool
	// hint says why a version that looks like the draft was not found.
	hint string
}

// readDraft decodes and parses the schema of a request. A reference to version -1 becomes one to the latest version. Metadata and rules that
// the request lacks are inherited from the subject's latest version, and merged with the config's defaults and overrides.
func (c *call) readDraft() (*draft, error) {
	d := &draft{}
	if err := c.decode(&d.asked); err != nil {
		return nil, err
	}
	asked := &d.asked
	asked.settle()
	for i := range asked.References {
		r := &asked.References[i]
		r.Subject = strings.TrimPrefix(r.Subject, ":.:")
		if err := c.need(acl.Describe, r.Subject); err != nil {
			return nil, err
		}
		if latest := c.latest(r.Subject, false); r.Version == -1 && latest != nil {
			r.Version = latest.number
		}
	}
	d.content = asked.content
	if previous := c.latest(c.subject, false); previous != nil {
		if d.Metadata == nil {
			d.Metadata = previous.Metadata
		}
		if d.RuleSet == nil {
			d.RuleSet = previous.RuleSet
		}
	}
	config := c.config(c.subject)
	d.Metadata = merge(config["defaultMetadata"], d.Metadata, config["overrideMetadata"])
	d.RuleSet = merge(config["defaultRuleSet"], d.RuleSet, config["overrideRuleSet"])

	// The text is parsed leniently, like a stored one, because a schema that another registry has accepted must still be found and be
	// imported. admittedEntry parses a new version again, strictly.
	var err error
	d.parsed, err = c.parse(d.content, true)
	if err != nil {
		return nil, err
	}
	if c.Query.Has("normalize") {
		d.normalized = c.flag("normalize")
	} else {
		d.normalized = field[bool](config, "normalize")
	}
	d.Text = d.parsed.Text()
	if !d.normalized {
		return d, nil
	}
	return d, c.normalize(d)
}

// normalize replaces the draft's text by its normalized form. That can change the indexes by which Protobuf records name their messages. A
// client that has asked for it with ?normalize=true writes the new indexes. If only the config asks for it, the client knows nothing of that
// and writes the indexes of its own text, as the records of an imported schema have done. The text then stays as it is, unless all indexes
// remain the same.
func (c *call) normalize(d *draft) error {
	d.References = sortedByName(d.References)
	normal := d.content
	normal.Text = d.parsed.Normalized()
	p, err := c.parse(normal, true)
	if err != nil {
		return err
	}
	if c.flag("normalize") || schema.CompareIndexes(p.Schema, d.parsed.Schema) == schema.SameMessages {
		d.content = normal
		d.parsed = p
	}
	return nil
}

// hasRulesOf reports whether the draft's metadata and rules match a stored schema's. A request without any matches all.
func (d *draft) hasRulesOf(e *entry) bool {
	return covers(e.Metadata, d.asked.Metadata, d.Metadata) && covers(e.RuleSet, d.asked.RuleSet, d.RuleSet)
}

// lookUp finds the subject's version that is the request's schema. It compares parsed schemas and their references, not texts. So it finds a
// .proto text by its descriptor, and Avro as Java prints it: without comments, with other spellings of numbers, and without attributes that
// mean nothing where they stand. The order of Protobuf fields counts unless the request or the stored version is normalized.
func (c *call) lookUp() (any, error) {
	if err := c.needSubject(c.flag("deleted")); err != nil {
		return nil, err
	}
	d, err := c.readDraft()
	if err != nil {
		return nil, err
	}
	v := c.find(d, usable, func(v *version) bool { return !v.deleted || c.flag("deleted") })
	switch {
	case v != nil:
		return c.show(v.view())
	case d.hint != "":
		return nil, noSchema.Errorf("Schema not found.%s", d.hint)
	}
	return nil, noSchema.Errorf("Schema not found")
}

// register returns the subject's version that has the schema already, or else adds one.
func (c *call) register() (any, error) {
	d, err := c.readDraft()
	if err != nil {
		return nil, err
	}
	id := max(d.asked.ID, 0)
	number := max(d.asked.Version, 0)
	// A client that may register gets an existing version only if it is the same schema, and otherwise a version of its own. Any other client
	// makes do with a version with which none of its records is read wrongly.
	least := usable
	if c.Allows(c.rightToRegister(), topicOf(c.subject), false) && c.needWritable() == nil {
		least = sameSchema
	}
	existing := c.find(d, least, func(v *version) bool {
		return !v.deleted && (id == 0 || id == v.id) && (number == 0 || number == v.number)
	})
	if existing != nil {
		return registered{existing.view()}, nil
	}
	if err := c.needToRegister(d); err != nil {
		return nil, err
	}
	if err := c.needWritable(); err != nil {
		return nil, err
	}
	if err := checkRules(d.RuleSet); err != nil {
		return nil, err
	}
	v := &version{subject: c.subject, number: cmp.Or(number, c.nextVersion())}
	switch importing := c.mode(c.subject) == modeImport; {
	case importing && id == 0:
		err = NotPermitted.Errorf("Subject '%s' is in IMPORT mode, so a schema needs its id.", c.subject)
	case !importing && id != 0:
		err = NotPermitted.Errorf("Subject '%s' is not in IMPORT mode, so a schema cannot bring its id.", c.subject)
	case v.number < 0 || c.version(v.subject, v.number) != nil:
		err = NotPermitted.Errorf("Subject '%s' has version %d already, and a version is never overwritten.", c.subject, v.number)
	case importing:
		v.entry, err = c.importedEntry(d)
	case v.number != c.nextVersion():
		err = invalidSchema.Errorf("The next version of subject '%s' is %d, not %d.", c.subject, c.nextVersion(), number)
	default:
		v.entry, err = c.admittedEntry(d)
	}
	if err != nil {
		return nil, err
	}
	c.put(v.key(), v.value(false))
	c.out.Change = fmt.Sprintf("registered id %d as version %d of %s", v.id, v.number, c.scope())
	return registered{v.view()}, c.checkLimits(1)
}

// nextVersion leaves out numbers that were deleted for good but are still referred to, so that no reference changes its meaning.
func (c *call) nextVersion() int32 {
	next := int32(1)
	if last := c.latest(c.subject, true); last != nil {
		next = last.number + 1
	}
	for next > 0 && len(c.referring(c.subject, next, true)) > 0 {
		next++
	}
	return next
}

// admittedEntry checks that the draft may become a new version, and returns its entry. Two versions, also of different subjects, share an
// entry and its id if their stored texts, references, metadata and rules are equal. Any other draft gets a new id.
func (c *call) admittedEntry(d *draft) (*entry, error) {
	if _, err := c.parse(d.asked.content, false); err != nil {
		return nil, err
	}
	for _, r := range d.References {
		if v := c.version(r.Subject, r.Version); v == nil || v.deleted {
			return nil, invalidSchema.Errorf("Invalid schema: it refers to version %d of subject '%s', which is deleted.", r.Version, r.Subject)
		}
	}
	if messages := c.incompatibilities(d, c.predecessors(d)); len(messages) > 0 {
		return nil, incompatible.Errorf("Schema being registered is incompatible with an earlier schema for subject %q under %s, details: [%s]",
			c.subject, c.level(), strings.Join(messages, ", "))
	}
	if same := c.byDigest[d.digest()]; len(same) > 0 {
		return same[0], nil
	}
	id := c.nextID()
	if id > math.MaxInt32 {
		return nil, NotPermitted.Errorf("The registry has no ids left: its highest is %d.", c.highestID)
	}
	return c.newEntry(d, int32(id), d.guid("")), nil
}

// nextID returns the id for a new schema, which may be too large for 31 bits. It is the highest id plus one, unless a skip is due. Each
// skip adds a mark to the request's records, so that it happens only once. The mark and the new version are stored in one batch: either
// both are stored, or the next attempt skips again.
func (c *call) nextID() int64 {
	id := int64(c.highestID) + 1
	for _, name := range c.Breaks {
		breakKey := key{Type: markKey, Subject: markPrefix + name}
		if !c.isStored(breakKey) {
			id += minSkip + (c.NowMs/skipStepMs)%skipSpread
			c.put(breakKey, mark{ID: int32(id)})
		}
	}
	// A tenant's ids skip once to a random place. If all registries counted from 1, a record that reaches another tenant would be decoded
	// there with an unrelated schema. This way its id is most likely unknown there, and decoding fails. The skip takes at most half of the
	// remaining ids, which leaves the rest for later schemas and breaks.
	spreadKey := key{Type: markKey, Subject: spreadMark}
	if c.Spread != nil && !c.isStored(spreadKey) {
		longest := max(0, math.MaxInt32-id) / 2
		shortest := min(minSkip, longest/2)
		id += shortest + c.Spread(longest-shortest+1)
		c.put(spreadKey, mark{ID: int32(id)})
	}
	return id
}

// isStored reports whether the topic has a record with a key.
func (s *State) isStored(k key) bool { return s.records[k].bytes != 0 }

func (c *call) newEntry(d *draft, id int32, guid string) *entry {
	// A different schema may have this GUID, because the GUID does not cover the format, and MD5 has known collisions. It is then hashed
	// again, with itself as the salt, until it is free.
	for same := c.byGUID[guid]; len(same) > 0 && same[0].digest() != d.digest(); same = c.byGUID[guid] {
		guid = d.guid(guid)
	}
	return &entry{content: d.content, id: id, guid: guid}
}

// importedEntry returns the entry for a schema that brings its own id. The id must be unused, or name the same schema, or have named it
// before a permanent deletion. Importing needs a right on the whole registry, because all subjects share the ids.
func (c *call) importedEntry(d *draft) (*entry, error) {
	if err := c.need(acl.Alter, ""); err != nil {
		return nil, err
	}
	d.Metadata = d.asked.Metadata
	d.RuleSet = d.asked.RuleSet
	id := d.asked.ID
	if e := c.byID[id]; e != nil {
		p, err := c.parse(e.content, true)
		if err == nil && p.meaning == d.parsed.meaning && c.compare(d, &version{entry: e}) >= sameSchema && d.hasRulesOf(e) {
			return e, nil
		}
	} else if was, ok := c.retired[id]; !ok || was == d.digest().String() {
		return c.newEntry(d, id, cmp.Or(strings.ToLower(d.asked.GUID), d.guid(""))), nil
	}
	return nil, NotPermitted.Errorf("Overwrite new schema with id %d is not permitted: the id has been given to another schema.", id)
}

func (c *call) level() string { return field[string](c.config(c.subject), levelField) }

// predecessors returns the versions that a new one is compared with, newest first: the latest, or all for a transitive level. If the config
// compatibilityGroup names a property of the metadata, only versions with the draft's value of that property count.
func (c *call) predecessors(d *draft) (found []*version) {
	group := field[string](c.config(c.subject), "compatibilityGroup")
	transitive := strings.HasSuffix(c.level(), "_TRANSITIVE")
	for _, v := range slices.Backward(c.all(c.subject)) {
		if v.deleted || (group != "" && v.property(group) != d.property(group)) {
			continue
		}
		found = append(found, v)
		if !transitive {
			break
		}
	}
	return found
}

// incompatibilities explains the first version that the draft is not compatible with.
func (c *call) incompatibilities(d *draft, versions []*version) (messages []string) {
	level, _, _ := strings.Cut(c.level(), "_")
	if level == "NONE" {
		return nil
	}
	for _, v := range versions {
		old, err := c.parse(v.content, true)
		if err != nil {
			return []string{fmt.Sprintf("version %d cannot be compared: %v", v.number, err)}
		}
		explain := func(direction string, reader, writer *parsed) {
			for _, difference := range schema.Incompatibilities(reader.Schema, writer.Schema) {
				messages = append(messages, fmt.Sprintf(direction+": %s", v.number, difference))
			}
		}
		if level != "FORWARD" {
			explain("the new schema cannot read version %d", d.parsed, old)
		}
		if level != "BACKWARD" {
			explain("version %d cannot read the new schema", old, d.parsed)
		}
		if len(messages) > 0 {
			break
		}
	}
	return messages[:min(len(messages), maxMessages)]
}

func (c *call) testCompatibility() (any, error) {
	d, err := c.readDraft()
	if err != nil {
		return nil, err
	}
	if _, err := c.parse(d.asked.content, false); err != nil {
		return nil, err
	}
	versions := c.predecessors(d)
	if c.argument != "" {
		switch v, err := c.namedVersion(false); {
		case err == nil:
			versions = []*version{v}
		case c.asksForLatest(): // The subject has no version yet, so there is nothing to conflict with.
		case Refusal(err).Status == int(NotFound):
			return nil, noVersion.Errorf("Version %s not found.", c.argument)
		default:
			return nil, err
		}
	}
	messages := c.incompatibilities(d, versions)
	verdict := map[string]any{"is_compatible": len(messages) == 0}
	if c.flag("verbose") {
		verdict["messages"] = append([]string{}, messages...)
	}
	return verdict, nil
}

// checkRules refuses a rule set in which a rule has no name, or shares its name with another of its list. Clients execute the rules, so the
// registry does not judge what they do.
func checkRules(ruleSet []byte) error {
	lists := objectOf(ruleSet)
	for list := range lists {
		names := map[string]bool{}
		for _, rule := range field[[]object](lists, list) {
			name := field[string](rule, "name")
			if name == "" || names[name] {
				return invalidRuleSet.Errorf("Each of the %s needs a name of its own, and one has %q.", list, name)
			}
			names[name] = true
		}
	}
	return nil
}
