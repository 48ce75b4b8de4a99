// Package namespace translates requests and responses between a tenant's names and the names that the cluster stores.
//
// The translation of each API is derived from the protocol's structs and from fields.txt, which classifies their fields. Whatever
// a response holds of others is removed. The package must never execute or authorize a request.
package namespace

import (
	_ "embed"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/kafka/api"
)

//go:embed fields.txt
var fieldsText string

// refused are the APIs that are about the cluster as a whole, or for its own services.
var refused = []kmsg.Key{
	kmsg.AlterReplicaLogDirs, kmsg.ElectLeaders, kmsg.AlterPartitionAssignments, kmsg.UpdateFeatures,
	kmsg.DescribeQuorum, kmsg.AddRaftVoter, kmsg.RemoveRaftVoter, kmsg.UnregisterBroker, kmsg.UnregisterController,
	kmsg.InitializeShareGroupState, kmsg.ReadShareGroupState, kmsg.WriteShareGroupState, kmsg.DeleteShareGroupState,
	kmsg.ReadShareGroupStateSummary,
}

// Schema has the translations of all APIs; immutable.
type Schema struct{ apis map[int16]messages }

type messages struct{ request, response step }

// step translates an addressable value in place. False means that the value is not the tenant's.
type step func(x *Exchange, v reflect.Value) bool

// NewSchema derives the translations. The error lists unclassified fields; the schema then refuses their APIs and serves the rest.
func NewSchema() (*Schema, error) { return compileSchema(parseFields(fieldsText)) }

// Serves reports whether tenants may use an API.
func (s *Schema) Serves(key int16) bool {
	_, ok := s.apis[key]
	return ok
}

// parseFields returns the name of the rule for each "Struct.Field".
func parseFields(text string) map[string]string {
	fields := map[string]string{}
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) == 0 || words[0] == "#" {
			continue
		}
		for _, word := range words[1:] {
			field, rule, _ := strings.Cut(word, "=")
			fields[words[0]+"."+field] = rule
		}
	}
	return fields
}

func compileSchema(fields map[string]string) (*Schema, error) {
	s := &Schema{apis: map[int16]messages{}}
	var errs []error
	for spec := range api.On(api.Broker) {
		if slices.Contains(refused, kmsg.Key(spec.Key)) {
			continue
		}
		c := compiler{fields: fields}
		request := c.compile(reflect.TypeOf(kmsg.RequestForKey(spec.Key)), "")
		c.response = true
		response := c.compile(reflect.TypeOf(kmsg.ResponseForKey(spec.Key)), "")
		errs = append(errs, c.errs...)
		if c.errs == nil {
			s.apis[spec.Key] = messages{request, response}
		}
	}
	return s, errors.Join(errs...)
}

type compiler struct {
	fields   map[string]string
	response bool
	errs     []error
}

// compile returns the step for a field's type, or nil if there is nothing to translate in it.
func (c *compiler) compile(t reflect.Type, field string) step {
	switch kind := t.Kind(); {
	case kind == reflect.String, kind == reflect.Array, t == reflect.TypeFor[[]byte]():
		return c.leaf(field)
	case kind == reflect.Struct && t != reflect.TypeFor[kmsg.Tags]():
		return c.structure(t)
	case kind == reflect.Pointer:
		if inner := c.compile(t.Elem(), field); inner != nil {
			return func(x *Exchange, v reflect.Value) bool { return v.IsNil() || inner(x, v.Elem()) }
		}
	case kind == reflect.Slice:
		if inner := c.compile(t.Elem(), field); inner != nil {
			return keepOwn(inner)
		}
	}
	return nil
}

func (c *compiler) leaf(field string) step {
	name, listed := c.fields[field]
	rule, known := rules[name]
	if !listed || !known {
		c.errs = append(c.errs, fmt.Errorf("%s is neither mapped nor declared harmless in fields.txt", field))
	}
	if c.response {
		return rule.response
	}
	return rule.request
}

func (c *compiler) structure(t reflect.Type) step {
	var steps []step
	for i := range t.NumField() {
		field := t.Name() + "." + t.Field(i).Name
		if c.fields[field] == "byType" {
			steps = append(steps, byType)
		} else if inner := c.compile(t.Field(i).Type, field); inner != nil {
			steps = append(steps, func(x *Exchange, v reflect.Value) bool { return inner(x, v.Field(i)) })
		}
	}
	if steps == nil {
		return nil
	}
	return func(x *Exchange, v reflect.Value) bool {
		return !slices.ContainsFunc(steps, func(s step) bool { return !s(x, v) })
	}
}

// keepOwn translates the elements of a list, and removes those that are not the tenant's.
func keepOwn(element step) step {
	return func(x *Exchange, list reflect.Value) bool {
		kept := 0
		for i := range list.Len() {
			if element(x, list.Index(i)) {
				list.Index(kept).Set(list.Index(i))
				kept++
			}
		}
		list.SetLen(kept)
		return true
	}
}
