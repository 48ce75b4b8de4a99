package browse

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/schema"
)

// maxIDsOfAPart bounds the lookups, since binary data can look like any id.
const maxIDsOfAPart = 200

// SchemaIDs collects the ids that records name. A GUID is left out, because it means one schema in all registries.
type SchemaIDs struct{ ofPart map[Part]map[int32]bool }

// Add notes those of a record.
func (s *SchemaIDs) Add(r *kgo.Record) {
	for _, part := range [...]Part{KeyPart, ValuePart} {
		id, _, err := schema.Unframe(*part.Of(r), part.idHeader(r))
		if err != nil || id.GUID != "" || len(s.ofPart[part]) >= maxIDsOfAPart {
			continue
		}
		if s.ofPart == nil {
			s.ofPart = map[Part]map[int32]bool{KeyPart: {}, ValuePart: {}}
		}
		s.ofPart[part][id.Number] = true
	}
}

// Place is a topic with the registry of whoever reads it. The registry may be nil.
type Place struct {
	Registry *Registry
	Topic    string
}

// SharesRegistry reports whether another topic that the same client sees has its schemas in the same registry.
func (p Place) SharesRegistry(topic string) bool {
	return !p.Registry.IsShared(p.Topic) && tenant.PrefixOf(p.Topic) == tenant.PrefixOf(topic)
}

// meaning is empty for an id that the registry lacks.
func (p Place) meaning(ctx context.Context, part Part, id int32) (string, error) {
	owner, topic := cmp.Or(p.Registry.shares[p.Topic], p.Registry).Of(p.Topic)
	v, err := owner.byID(ctx, schemaID{schema.ID{Number: id}, part.subject(topic)})
	if errors.Is(err, errNotRegistered) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	parsed, err := owner.Parse(ctx, v, nil)
	if err != nil {
		return "", err
	}
	return parsed.Meaning(), nil
}

// Collisions returns the ids that would mean other schemas if their records were copied. With an error there may be more.
func (s *SchemaIDs) Collisions(ctx context.Context, from, to Place) (ids []int32, failure error) {
	if from.Registry == nil || to.Registry == nil {
		return nil, nil
	}
	for part, named := range s.ofPart {
		for _, id := range slices.Sorted(maps.Keys(named)) {
			there, err := to.meaning(ctx, part, id)
			here := ""
			if there != "" {
				here, err = from.meaning(ctx, part, id)
			}
			if here != "" && here != there {
				ids = append(ids, id)
			}
			if failure == nil {
				failure = err
			}
			if _, unreachable := errors.AsType[unreachableError](err); unreachable {
				break
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids), failure
}
