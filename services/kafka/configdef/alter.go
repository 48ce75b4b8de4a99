package configdef

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// Op is an operation of IncrementalAlterConfigs, with Kafka's number.
type Op int8

// The operations.
const (
	OpSet      Op = 0
	OpDelete   Op = 1
	OpAppend   Op = 2
	OpSubtract Op = 3
)

// Alteration is a requested change to one config.
type Alteration struct {
	Name string
	Op   Op
	// Value is nil for null, which only OpDelete allows.
	Value *string
}

// Change is the result of an alteration: a config's new value, nil if it is removed.
type Change struct {
	Name  string
	Value *string
}

// maxValueBytes is how long a value may be.
const maxValueBytes = 32767

// CheckAlterations refuses what no resource allows: a config named twice, a null value, an unknown operation.
func CheckAlterations(alterations []Alteration) error {
	seen := make(map[string]bool, len(alterations))
	var nulls []string
	for _, a := range alterations {
		if seen[a.Name] {
			return errcode.InvalidRequest.Errorf("Error due to duplicate config keys")
		}
		seen[a.Name] = true
		if a.Op != OpDelete && a.Value == nil {
			nulls = append(nulls, a.Name)
		}
	}
	if len(nulls) > 0 {
		return errcode.InvalidRequest.Errorf("Null value not supported for : %s", strings.Join(nulls, ", "))
	}
	for _, a := range alterations {
		if a.Op < OpSet || a.Op > OpSubtract {
			return errcode.InvalidRequest.Errorf("Unknown operations type %d", a.Op)
		}
	}
	return nil
}

// Alter applies alterations to a resource's current configs. It returns the resulting configs, which the caller must validate,
// and the changes. No-op changes are omitted, except for brokers, where setting a value again triggers a reload.
func Alter(r Resource, current map[string]string, alterations []Alteration) (map[string]string, []Change, error) {
	if err := CheckAlterations(alterations); err != nil {
		return nil, nil, err
	}
	after := maps.Collect(maps.All(current))
	var changes []Change
	for _, a := range alterations {
		value, err := a.apply(r, current)
		if err != nil {
			return nil, nil, err
		}
		if value != nil && len(*value) > maxValueBytes {
			return nil, nil, errcode.InvalidConfig.Errorf("The configuration value cannot be added because it exceeds the "+
				"maximum value size of %d bytes.", maxValueBytes)
		}
		old, was := current[a.Name]
		if r != BrokerResource && (value == nil && !was || value != nil && was && *value == old) {
			continue
		}
		changes = append(changes, Change{a.Name, value})
		if value == nil {
			delete(after, a.Name)
		} else {
			after[a.Name] = *value
		}
	}
	return after, changes, nil
}

// apply returns the value of the config after the operation.
func (a Alteration) apply(r Resource, current map[string]string) (*string, error) {
	switch a.Op {
	case OpSet:
		return a.Value, nil
	case OpDelete:
		return nil, nil
	case OpAppend, OpSubtract:
	}
	d := Lookup(r, a.Name)
	if d == nil || d.Type != List {
		verb := "APPEND"
		if a.Op == OpSubtract {
			verb = "SUBTRACT"
		}
		return nil, errcode.InvalidConfig.Errorf("Can't %s to key %s because its type is not LIST.", verb, a.Name)
	}
	old, ok := current[a.Name]
	if !ok {
		old = d.Default
	}
	parts := slices.DeleteFunc(strings.Split(old, ","), func(s string) bool { return s == "" })
	if given := strings.Split(*a.Value, ","); a.Op == OpAppend {
		parts = appendMissing(parts, given)
	} else {
		parts = subtract(parts, given)
	}
	value := strings.Join(parts, ",")
	return &value, nil
}

// Replace returns the changes with which AlterConfigs replaces all configs of a resource. Values must not be null and names must
// be unique, which CheckAlterations with OpSet ensures.
func Replace(r Resource, current, given map[string]string) ([]Change, error) {
	var alterations []Alteration
	for _, name := range slices.Sorted(maps.Keys(given)) {
		alterations = append(alterations, Alteration{name, OpSet, new(given[name])})
	}
	for _, name := range slices.Sorted(maps.Keys(current)) {
		if _, ok := given[name]; !ok {
			alterations = append(alterations, Alteration{Name: name, Op: OpDelete})
		}
	}
	_, changes, err := Alter(r, current, alterations)
	return changes, err
}

// NullValues is the error of a topic that is created with null values.
func NullValues(names ...string) error {
	return errcode.InvalidConfig.Errorf("Null value not supported for topic configs: %s", strings.Join(names, ","))
}

// bracketed writes names as Java writes a collection.
func bracketed(names []string) string { return fmt.Sprintf("[%s]", strings.Join(names, ", ")) }

func occurrences(list []string) map[string]int {
	counts := make(map[string]int, len(list))
	for _, s := range list {
		counts[s]++
	}
	return counts
}

func appendMissing(list, more []string) []string {
	counts := occurrences(list)
	for _, s := range more {
		counts[s]++
		if counts[s] == 1 {
			list = append(list, s)
		}
	}
	return list
}

// subtract removes the first occurrence of each item, as often as it is given.
func subtract(list, given []string) []string {
	counts := occurrences(given)
	return slices.DeleteFunc(list, func(s string) bool {
		counts[s]--
		return counts[s] >= 0
	})
}
