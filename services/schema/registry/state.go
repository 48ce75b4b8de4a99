// Package registry is the state and the rules of a schema registry with Confluent's API.
//
// The records of the topic _schemas go into Apply. A request goes into Handle, and comes out as a response and the records that make
// it true, provided that they are appended right after the last one that was applied. The package must never change its state for a
// request.
package registry

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"chancery.example/chancery.git/services/schema"
)

// recordOverheadBytes is added to each record's size, so that a limit on bytes bounds memory.
const recordOverheadBytes = 256

// State is a registry. Apply and Succeed need it to themselves; all other methods may run concurrently.
type State struct {
	subjects map[string]*subject
	byID     map[int32]*entry
	// An import can give one schema several ids.
	byDigest map[digest][]*entry
	byGUID   map[string][]*entry
	// referrers has, for each subject, the versions that refer to one of its own.
	referrers map[string]map[*version]bool
	// settings has the configs and modes, and records all that the state is made of.
	settings map[key]object
	records  map[key]stored
	// retired has the digests of the ids that were deleted for good.
	retired         map[int32]string
	highestID       int32
	versions, bytes int64
	parser          parser
}

type stored struct {
	bytes int64
	// spellings are the keys of other registries that mean the same as ours. Each needs its own tombstone.
	spellings []string
}

// entry is a schema with its id.
type entry struct {
	content
	id   int32
	guid string
	// holders are the versions that have the schema, by subject.
	holders map[string][]*version
	// names are those of its records, once somebody has needed them.
	names atomic.Pointer[[]string]
}

type version struct {
	*entry
	subject string
	number  int32
	deleted bool
	// unknown has the other fields of its record.
	unknown json.RawMessage
}

type subject struct {
	// versions is sorted, and never empty.
	versions []*version
	// byMeaning is built by the first lookup that needs it, so that loading parses nothing. unparsed are the versions since.
	mu        sync.Mutex
	byMeaning map[digest][]*version
	unparsed  []*version
}

// New returns an empty registry. The parse function is schema.Parse, or one that waits for its turn first.
func New(parse func(schema.Source) (*schema.Schema, error)) *State {
	return &State{
		subjects: map[string]*subject{}, byID: map[int32]*entry{}, byDigest: map[digest][]*entry{}, byGUID: map[string][]*entry{},
		referrers: map[string]map[*version]bool{}, settings: map[key]object{}, records: map[key]stored{}, retired: map[int32]string{},
		parser: parser{parse: parse},
	}
}

// Size returns the number of versions, soft-deleted ones included, and the bytes that count towards a limit.
func (s *State) Size() (versions, bytes int64) { return s.versions, s.bytes }

// Succeed keeps the ids of an earlier reading of the same topic from being issued, should the topic have lost records.
func (s *State) Succeed(earlier *State) { s.highestID = max(s.highestID, earlier.highestID) }

// Apply takes the topic's next record, and keeps none of its bytes. After an error the record has been skipped.
func (s *State) Apply(r Record) (err error) {
	var k key
	if err := json.Unmarshal(r.Key, &k); err != nil {
		return fmt.Errorf("its key is not a registry's: %w", err)
	}
	if !k.isRead() {
		return nil
	}
	var value object
	if len(r.Value) > 0 {
		if err := json.Unmarshal(r.Value, &value); err != nil {
			return fmt.Errorf("its value is not an object of JSON: %w", err)
		}
	}
	switch k.Type {
	case deleteSubjectKey:
		last := field[int32](value, "version")
		for _, v := range s.versionsOf(k.Subject, false) {
			v.deleted = v.number <= last
		}
		return nil
	case schemaKey:
		err = s.applyVersion(k, value)
	case markKey:
		id := field[int32](value, "id")
		s.highestID = max(s.highestID, id)
		if value["digest"] != nil {
			s.retired[id] = field[string](value, "digest")
		}
	default:
		s.settings[k] = value
		if value == nil {
			delete(s.settings, k)
		}
	}
	if err == nil {
		s.account(k, r, value != nil)
	}
	return err
}

func (k key) isRead() bool {
	if k.Type == markKey {
		return strings.HasPrefix(k.Subject, markPrefix)
	}
	// Another context has ids of its own.
	return slices.Contains([]string{schemaKey, configKey, modeKey, deleteSubjectKey}, k.Type) && !strings.HasPrefix(k.Subject, ":.")
}

func (s *State) account(k key, r Record, present bool) {
	held := s.records[k]
	s.bytes -= held.bytes
	if !present {
		delete(s.records, k)
		return
	}
	if spelled := string(r.Key); spelled != string(k.encode()) && !slices.Contains(held.spellings, spelled) {
		held.spellings = append(held.spellings, spelled)
	}
	held.bytes = int64(len(r.Key)*max(1, len(held.spellings)) + len(r.Value) + recordOverheadBytes)
	s.records[k] = held
	s.bytes += held.bytes
}

func (s *State) applyVersion(k key, value object) error {
	old := s.version(k.Subject, k.Version)
	if value == nil {
		s.remove(old)
		return nil
	}
	v, err := decodeVersion(k, value)
	switch {
	case err != nil:
	case old != nil && old.id == v.id:
		old.deleted = v.deleted
		old.unknown = v.unknown
	default:
		s.remove(old)
		s.add(v)
	}
	return err
}

// add never changes what an id names: a later record with a known id gets the schema of the first.
func (s *State) add(v *version) {
	if known := s.byID[v.id]; known != nil {
		v.entry = known
	} else {
		v.holders = map[string][]*version{}
		if v.guid == "" {
			v.guid = v.content.guid("")
		}
		d := v.digest()
		s.byID[v.id] = v.entry
		s.byDigest[d] = append(s.byDigest[d], v.entry)
		s.byGUID[v.guid] = append(s.byGUID[v.guid], v.entry)
	}
	v.holders[v.subject] = append(v.holders[v.subject], v)
	sub := s.subjects[v.subject]
	if sub == nil {
		sub = &subject{}
		s.subjects[v.subject] = sub
	}
	at, _ := sub.search(v.number)
	sub.versions = slices.Insert(sub.versions, at, v)
	if sub.byMeaning != nil {
		sub.unparsed = append(sub.unparsed, v)
	}
	for _, r := range v.References {
		if s.referrers[r.Subject] == nil {
			s.referrers[r.Subject] = map[*version]bool{}
		}
		s.referrers[r.Subject][v] = true
	}
	s.versions++
	s.highestID = max(s.highestID, v.id)
}

func (s *State) remove(v *version) {
	if v == nil {
		return
	}
	sub := s.subjects[v.subject]
	at, _ := sub.search(v.number)
	sub.versions = slices.Delete(sub.versions, at, at+1)
	if len(sub.versions) == 0 {
		delete(s.subjects, v.subject)
	}
	sub.byMeaning = nil
	sub.unparsed = nil
	for _, r := range v.References {
		delete(s.referrers[r.Subject], v)
		if len(s.referrers[r.Subject]) == 0 {
			delete(s.referrers, r.Subject)
		}
	}
	drop(v.holders, v.subject, v)
	if len(v.holders) == 0 {
		delete(s.byID, v.id)
		drop(s.byDigest, v.digest(), v.entry)
		drop(s.byGUID, v.guid, v.entry)
	}
	s.versions--
	s.parser.forget() // A reference to the version can come to mean something else.
}

func drop[K, V comparable](lists map[K][]V, k K, item V) {
	lists[k] = slices.DeleteFunc(lists[k], func(x V) bool { return x == item })
	if len(lists[k]) == 0 {
		delete(lists, k)
	}
}

func (d digest) String() string { return hex.EncodeToString(d[:]) }

func (sub *subject) search(number int32) (int, bool) {
	return slices.BinarySearchFunc(sub.versions, number, func(v *version, n int32) int { return cmp.Compare(v.number, n) })
}

// version returns a version, even a soft-deleted one, or nil.
func (s *State) version(name string, number int32) *version {
	if sub := s.subjects[name]; sub != nil {
		if at, ok := sub.search(number); ok {
			return sub.versions[at]
		}
	}
	return nil
}

// all returns a subject's versions, which must not be changed.
func (s *State) all(name string) []*version {
	if sub := s.subjects[name]; sub != nil {
		return sub.versions
	}
	return nil
}

func (s *State) versionsOf(name string, deleted bool) []*version {
	return slices.DeleteFunc(slices.Clone(s.all(name)), func(v *version) bool { return v.deleted && !deleted })
}

func (s *State) latest(name string, deleted bool) *version {
	for _, v := range slices.Backward(s.all(name)) {
		if deleted || !v.deleted {
			return v
		}
	}
	return nil
}

// referring returns the versions that refer to a subject's version, or with 0 to any.
func (s *State) referring(name string, number int32, deleted bool) (found []*version) {
	for v := range s.referrers[name] {
		refers := func(r reference) bool { return r.Subject == name && cmp.Or(number, r.Version) == r.Version }
		if (deleted || !v.deleted) && slices.ContainsFunc(v.References, refers) {
			found = append(found, v)
		}
	}
	slices.SortFunc(found, func(a, b *version) int { return cmp.Or(cmp.Compare(a.id, b.id), cmp.Compare(a.subject, b.subject)) })
	return found
}

// unalias follows a subject's alias, once.
func (s *State) unalias(name string) string {
	return cmp.Or(field[string](s.settings[key{Type: configKey, Subject: name}], "alias"), name)
}
