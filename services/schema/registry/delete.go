package registry

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
)

// needUnreferenced refuses in the words of Confluent's registry, which scripts look for.
func (c *call) needUnreferenced(number int32) error {
	for _, v := range c.referring(c.subject, number, false) {
		for _, r := range v.References {
			if r.Subject == c.subject && cmp.Or(number, r.Version) == r.Version {
				return referenced.Errorf("One or more references exist to the schema {magic=1,keytype=SCHEMA,subject=%s,version=%d}.", r.Subject, r.Version)
			}
		}
	}
	return nil
}

func (c *call) deleteSubject() (any, error) {
	if err := c.needSubject(true); err != nil {
		return nil, err
	}
	if err := c.needWritable(); err != nil {
		return nil, err
	}
	if err := c.needUnreferenced(0); err != nil {
		return nil, err
	}
	permanent := c.flag("permanent")
	live := c.versionsOf(c.subject, false)
	switch {
	case permanent && len(live) > 0:
		return nil, subjectNotDeleted.Errorf("Subject '%s' was not deleted first before being permanently deleted", c.subject)
	case permanent:
		c.purge(c.all(c.subject))
		c.erase(key{Type: configKey, Subject: c.subject})
		c.erase(key{Type: modeKey, Subject: c.subject})
		c.out.Change = "permanently deleted " + c.scope()
		return numbers(c.all(c.subject)), nil
	case len(live) == 0:
		return nil, subjectDeleted.Errorf("Subject '%s' was soft deleted. Set permanent=true to delete permanently", c.subject)
	}
	// Compaction keeps only the last such record, so it covers the versions of the earlier ones.
	c.put(key{Type: deleteSubjectKey, Subject: c.subject}, subjectVersion{c.subject, c.latest(c.subject, true).number})
	c.out.Change = "soft-deleted " + c.scope()
	return numbers(live), nil
}

func (c *call) deleteVersion() (any, error) {
	permanent := c.flag("permanent")
	v, err := c.namedVersion(permanent || !c.asksForLatest())
	if err != nil {
		return nil, err
	}
	if err := c.needWritable(); err != nil {
		return nil, err
	}
	if err := c.needUnreferenced(v.number); err != nil {
		return nil, err
	}
	how := "soft-deleted"
	switch {
	case permanent && !v.deleted:
		return nil, versionNotDeleted.Errorf("Subject '%s' Version %d was not deleted first before being permanently deleted", v.subject, v.number)
	case permanent:
		c.purge([]*version{v})
		how = "permanently deleted"
	case v.deleted:
		return nil, versionDeleted.Errorf("Subject '%s' Version %d was soft deleted. Set permanent=true to delete permanently", v.subject, v.number)
	default:
		c.put(v.key(), v.value(true))
	}
	c.out.Change = fmt.Sprintf("%s version %d of %s", how, v.number, c.scope())
	return v.number, nil
}

// purge deletes versions of the subject for good. An id that may go with them leaves a mark, which outlives compaction.
func (c *call) purge(versions []*version) {
	for _, v := range slices.Backward(versions) { // Applying them in this order moves no other version.
		if len(v.holders) == 1 {
			c.put(key{Type: markKey, Subject: markPrefix + "id-" + strconv.Itoa(int(v.id))}, mark{v.id, v.digest().String()})
		}
		c.erase(v.key())
	}
}
