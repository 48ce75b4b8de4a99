package registry

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/schema"
)

// view is a schema as the API shows it.
type view struct {
	Subject string `json:"subject,omitempty"`
	Version int32  `json:"version,omitempty"`
	ID      int32  `json:"id"`
	GUID    string `json:"guid,omitempty"`
	content
	Deleted bool `json:"deleted,omitempty"`
}

func (v *version) view() view { return view{v.subject, v.number, v.id, v.guid, v.content, v.deleted} }

// plainText is a response that is sent as it is.
type plainText string

func textOf(get func(*call) (any, error)) func(*call) (any, error) {
	return func(c *call) (any, error) {
		body, err := get(c)
		shown, _ := body.(view)
		return plainText(shown.Text), err
	}
}

// show applies the parameter format.
func (c *call) show(v view) (any, error) {
	if v.Format != schema.Protobuf || c.Query.Get("format") != "serialized" {
		return v, nil
	}
	p, err := c.parse(v.content, true)
	if err == nil {
		v.Text = p.Serialized()
	}
	return v, err
}

func (s *State) entry(id schema.ID) *entry {
	if same := s.byGUID[id.GUID]; len(same) > 0 {
		return same[0]
	}
	return s.byID[id.Number]
}

// namedEntry returns the schema of the path's id or GUID.
func (c *call) namedEntry() (*entry, error) {
	found := c.byGUID[strings.ToLower(c.argument)]
	if id, err := strconv.ParseInt(c.argument, 10, 32); err == nil && c.byID[int32(id)] != nil {
		found = []*entry{c.byID[int32(id)]}
	}
	for _, e := range found {
		for name := range e.holders {
			if c.reads(name) {
				return e, nil
			}
		}
	}
	if len(found) > 0 && c.share == nil {
		return nil, c.refuseID(found[0])
	}
	return nil, noSchema.Errorf("Schema %.100s not found", c.argument)
}

func (c *call) getSchema() (any, error) {
	e, err := c.namedEntry()
	if err != nil {
		return nil, err
	}
	return c.show(view{ID: e.id, GUID: e.guid, content: e.content})
}

type subjectVersion struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

func (c *call) holders() (found []subjectVersion, _ error) {
	e, err := c.namedEntry()
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(e.holders)) {
		for _, v := range e.holders[name] {
			if (!v.deleted || c.flag("deleted")) && c.reads(name) {
				found = append(found, subjectVersion{name, v.number})
			}
		}
	}
	return found, nil
}

func (c *call) versionsOfID() (any, error) {
	found, err := c.holders()
	return page(c, found), err
}

func (c *call) subjectsOfID() (any, error) {
	found, err := c.holders()
	return page(c, slices.Compact(each(found, func(v subjectVersion) string { return v.Subject }))), err
}

func each[T, R any](items []T, of func(T) R) []R {
	out := make([]R, len(items))
	for i, item := range items {
		out[i] = of(item)
	}
	return out
}

func numbers(versions []*version) []int32 {
	return each(versions, func(v *version) int32 { return v.number })
}

// listed returns the subjects that the parameters select and the user may read, sorted.
func (c *call) listed() (names []string) {
	prefix := strings.TrimPrefix(strings.TrimPrefix(c.Query.Get("subjectPrefix"), ":*:"), ":.:")
	deleted := c.flag("deleted")
	only := c.flag("deletedOnly")
	for name := range c.subjects {
		live := c.latest(name, false) != nil
		selected := live || deleted
		if only {
			selected = !live
		}
		if selected && strings.HasPrefix(name, prefix) && c.reads(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

func (c *call) listSubjects() (any, error) { return page(c, c.listed()), nil }

func (c *call) listSchemas() (any, error) {
	var found []*version
	for _, name := range c.listed() {
		versions := c.versionsOf(name, c.flag("deleted"))
		if c.flag("latestOnly") {
			versions = versions[max(0, len(versions)-1):]
		}
		found = append(found, versions...)
	}
	return each(page(c, found), (*version).view), nil
}

func (c *call) needSubject(deleted bool) error {
	if c.latest(c.subject, deleted) == nil {
		return noSubject.Errorf("Subject '%s' not found.", c.subject)
	}
	return nil
}

func (c *call) listVersions() (any, error) {
	only := c.flag("deletedOnly")
	deleted := only || c.flag("deleted")
	versions := slices.DeleteFunc(c.versionsOf(c.subject, deleted), func(v *version) bool { return only && !v.deleted })
	return page(c, numbers(versions)), c.needSubject(deleted)
}

func (c *call) asksForLatest() bool { return c.argument == "latest" || c.argument == "-1" }

// namedVersion returns the path's version.
func (c *call) namedVersion(deleted bool) (*version, error) {
	number, err := strconv.ParseInt(c.argument, 10, 32)
	v := c.version(c.subject, int32(number))
	switch {
	case c.asksForLatest():
		v = c.latest(c.subject, deleted)
		c.out.Freshness = Latest
	case err != nil || number <= 0:
		return nil, invalidVersion.Errorf("The specified version '%.100s' is not a valid version id. "+
			`Allowed values are between [1, 2^31-1] and the string "latest"`, c.argument)
	}
	if v != nil && (deleted || !v.deleted) {
		return v, nil
	}
	if err := c.needSubject(deleted); err != nil {
		return nil, err
	}
	return nil, noVersion.Errorf("Version %s not found.", c.argument)
}

func (c *call) getVersion() (any, error) {
	v, err := c.namedVersion(c.flag("deleted"))
	if err != nil {
		return nil, err
	}
	return c.show(v.view())
}

func (c *call) referencedBy() (any, error) {
	v, err := c.namedVersion(true)
	if err != nil {
		return nil, err
	}
	return page(c, slices.Compact(each(c.referring(v.subject, v.number, c.flag("deleted")), func(v *version) int32 { return v.id }))), nil
}

func (c content) property(name string) string {
	return field[map[string]string](objectOf(c.Metadata), "properties")[name]
}

// getByMetadata returns the latest version whose metadata has the properties of the parameters key and value.
func (c *call) getByMetadata() (any, error) {
	keys := c.Query["key"]
	values := c.Query["value"]
	for _, v := range slices.Backward(c.versionsOf(c.subject, c.flag("deleted"))) {
		if slices.Equal(each(keys, v.property), values) {
			return c.show(v.view())
		}
	}
	if err := c.needSubject(c.flag("deleted")); err != nil {
		return nil, err
	}
	return nil, noSchema.Errorf("Schema not found")
}
