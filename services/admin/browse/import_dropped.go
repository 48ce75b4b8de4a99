package browse

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"

	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/schema"
)

// After a failover, 'chancery mirrors reverse' turns the old primary into a mirror of the new one. It drops the records that the new
// primary never got, and saves them in a file. Some may be records of a registry's topic: schemas that the new primary lacks. This file
// registers those there, so that the other saved records can be decoded.
//
// The registry has gone on meanwhile, and may have given their version numbers to other schemas. Their ids are still free, because a
// registry skips ahead in its ids after a failover.

// DroppedVersion is a version as a record of a registry's topic has it.
type DroppedVersion struct {
	Version
	Deleted bool `json:"deleted"`
}

// ReadDropped returns the versions that were registered in a file of saved records, by their registries' topics and in their order.
func ReadDropped(file io.Reader) (map[string][]DroppedVersion, error) {
	all := map[string][]DroppedVersion{}
	lines := json.NewDecoder(file)
	for number := 1; ; number++ {
		var line struct {
			Topic      string
			Key, Value json.RawMessage
		}
		err := lines.Decode(&line)
		if errors.Is(err, io.EOF) {
			return all, nil
		}
		if err == nil && line.Topic == "" {
			err = errors.New("it names no topic")
		}
		if err == nil && tenant.PrefixOf(line.Topic).Cut(line.Topic) == configdef.SchemaTopic {
			all[line.Topic], err = applyDropped(all[line.Topic], line.Key, line.Value)
		}
		if err != nil {
			return nil, fmt.Errorf("record %d is not as 'chancery mirrors reverse' saves them: %w", number, err)
		}
	}
}

// applyDropped applies one record of a registry's topic to the versions that the file has registered so far. A tombstone, which has no
// id, removes a version for good. A deletion of any other version is ignored, because that version is the registry's own.
func applyDropped(versions []DroppedVersion, savedKey, savedValue json.RawMessage) ([]DroppedVersion, error) {
	var key struct {
		KeyType, Subject string
		Version          int
	}
	if err := decodeQuoted(savedKey, &key); err != nil || key.KeyType != "SCHEMA" && key.KeyType != "DELETE_SUBJECT" {
		return versions, err
	}
	v := DroppedVersion{Version: Version{Format: schema.Avro}}
	if err := decodeQuoted(savedValue, &v); err != nil {
		return nil, err
	}
	if key.KeyType == "DELETE_SUBJECT" {
		for i, old := range versions {
			versions[i].Deleted = old.Deleted || old.Subject == key.Subject && old.Version.Version <= v.Version.Version
		}
		return versions, nil
	}
	i := slices.IndexFunc(versions, func(old DroppedVersion) bool { return old.Subject == key.Subject && old.Version.Version == key.Version })
	switch {
	case i < 0 && v.ID != 0 && !v.Deleted:
		return append(versions, v), nil
	case i < 0:
	case v.ID == 0:
		return slices.Delete(versions, i, i+1), nil
	default:
		versions[i] = v
	}
	return versions, nil
}

// decodeQuoted decodes the JSON in a string, and nothing for a tombstone.
func decodeQuoted(quoted json.RawMessage, into any) error {
	var text string
	if err := json.Unmarshal(quoted, &text); err != nil || text == "" {
		return err
	}
	return json.Unmarshal([]byte(text), into)
}

// PlanDropped returns what it takes to have dropped versions under their ids. One whose number is taken gets the next, and the
// subject's latest schema is registered once more above it, so that it stays the latest. The last step restores the registry's mode.
func (r *Registry) PlanDropped(ctx context.Context, dropped []DroppedVersion) ([]ImportStep, error) {
	ours, err := r.inventory(ctx)
	if err != nil {
		return nil, err
	}
	byID := lists.Index(ours.ordered, func(v Version) (int, Version) { return v.ID, v })
	highest := lists.Index(ours.ordered, func(v Version) (string, int) { return v.Subject, v.Version })
	live := lists.Filter(ours.ordered, func(v Version) bool { return ours.live[v.String()] })
	latest := lists.Index(live, func(v Version) (string, Version) { return v.Subject, v })
	// numbers has each dropped version's number here, and displaced the subjects whose latest schema would change.
	numbers := map[string]int{}
	displaced := map[string]bool{}
	var steps, deletions []ImportStep
	for _, d := range dropped {
		v := d.Version
		if own, has := lists.Find(ours.ordered, func(own Version) bool { return own.Subject == v.Subject && own.ID == v.ID }); has && own.Text == v.Text {
			numbers[v.String()] = own.Version
			continue
		}
		if holder, taken := byID[v.ID]; taken && holder.Text != v.Text {
			return nil, fmt.Errorf("id %d is %s here, and another schema in the file's %s", v.ID, holder, v)
		}
		v.References = lists.Map(v.References, func(ref sr.SchemaReference) sr.SchemaReference {
			if number, isDropped := numbers[Version{Subject: ref.Subject, Version: ref.Version}.String()]; isDropped {
				ref.Version = number
			}
			return ref
		})
		v.Version = max(v.Version, highest[v.Subject]+1)
		highest[v.Subject] = v.Version
		numbers[d.String()] = v.Version
		if own, has := latest[v.Subject]; has && v.Version != d.Version.Version && !d.Deleted {
			displaced[v.Subject] = own.Text != v.Text
		}
		steps = append(steps, r.registering(v, ""))
		if d.Deleted {
			deletions = append(deletions, r.deleting(v))
		}
	}
	// These come first, so that an import which is interrupted changes no subject's latest schema.
	var again []ImportStep
	for _, subject := range slices.Sorted(maps.Keys(displaced)) {
		if v := latest[subject]; displaced[subject] {
			v.Version = highest[subject] + 1
			again = append(again, r.registering(v, ", which stays the latest"))
		}
	}
	slices.Reverse(deletions)
	return r.inImportMode(ctx, slices.Concat(again, steps, deletions))
}

// ImportDropped takes the steps of PlanDropped. It restores the mode also after a failure, because the registry is in use.
func ImportDropped(ctx context.Context, steps []ImportStep) error {
	last := max(len(steps)-1, 0)
	err := Import(ctx, steps[:last], func(int) {})
	return errors.Join(err, Import(context.WithoutCancel(ctx), steps[last:], func(int) {}))
}
