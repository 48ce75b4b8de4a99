package namespace

import (
	"crypto/rand"
	"math"
	"reflect"
	"strings"

	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
	"chancery.example/chancery.git/services/kafka/uuid"
)

// rules say what happens to a field. The rule byType, which needs the field's struct, is in by_type.go.
var rules = map[string]messages{
	// Harmless.
	"": {},
	// Translated by whoever interprets it: a handler that must not copy records, or a coordinator.
	"handler": {},
	// A name that the cluster refuses if it is empty, so that an empty one stays empty.
	"name": {on((*Exchange).addToName), on((*Exchange).cutFromName)},
	// A name that may be empty, such as the group of an offset commit.
	"key":           {on((*Exchange).add), on((*Exchange).cut)},
	"principal":     {on((*Exchange).addToPrincipal), on((*Exchange).cutFromPrincipal)},
	"principalType": {request: on((*Exchange).checkPrincipalType)},
	"topicID":       {on((*Exchange).hideTopicID), on((*Exchange).restoreTopicID)},
	"text":          {response: on((*Exchange).cutFromText)},
	"clusterID":     {response: on((*Exchange).setClusterID)},
}

func on[T any](f func(*Exchange, *T) bool) step {
	return func(x *Exchange, v reflect.Value) bool { return f(x, v.Addr().Interface().(*T)) }
}

// maxNameBytes leaves room for the prefix in a string's 16-bit length.
const maxNameBytes = math.MaxInt16 - tenant.PrefixLength

func (x *Exchange) store(field *string, stored string) bool {
	if len(*field) > maxNameBytes {
		return x.refuse(errcode.InvalidRequest.Errorf("A name has %d bytes; the limit is %d.", len(*field), maxNameBytes))
	}
	*field = stored
	return true
}

func (x *Exchange) add(s *string) bool { return x.store(s, x.tenant.Prefix.Add(*s)) }

func (x *Exchange) cut(s *string) bool {
	own := x.tenant.Prefix.Owns(*s)
	*s = x.tenant.Prefix.Cut(*s)
	return own
}

func (x *Exchange) addToName(s *string) bool   { return *s == "" || x.add(s) }
func (x *Exchange) cutFromName(s *string) bool { return *s == "" || x.cut(s) }

func (x *Exchange) addToPrincipal(s *string) bool {
	return x.store(s, x.tenant.Prefix.AddToPrincipal(*s))
}

func (x *Exchange) cutFromPrincipal(s *string) bool {
	own := tenant.PrefixOfPrincipal(*s) == x.tenant.Prefix
	*s = x.tenant.Prefix.CutFromPrincipal(*s)
	return own
}

// checkPrincipalType keeps the prefix right after the first colon, where it says whose principal this is.
func (x *Exchange) checkPrincipalType(s *string) bool {
	return !strings.Contains(*s, ":") || x.refuse(errcode.InvalidPrincipalType.Err())
}

func (x *Exchange) cutFromText(s *string) bool {
	*s = x.tenant.Prefix.CutFromText(*s)
	return true
}

func (x *Exchange) setClusterID(s *string) bool {
	*s = x.tenant.ClusterID
	return true
}

// hideTopicID replaces a foreign id with a random one, so that each API answers exactly as for a topic that does not exist. An
// unknown id counts as foreign: a service with newer metadata might know it.
func (x *Exchange) hideTopicID(id *[16]byte) bool {
	if t := x.image.Topic(*id); *id == uuid.Zero || t != nil && x.tenant.Prefix.Owns(t.Name) {
		return true
	}
	if x.aliases == nil {
		x.aliases = map[uuid.UUID]uuid.UUID{}
		x.originals = map[uuid.UUID]uuid.UUID{}
	}
	alias, ok := x.aliases[*id]
	if !ok {
		_, _ = rand.Read(alias[:]) // never fails
		x.aliases[*id] = alias
		x.originals[alias] = *id
	}
	*id = alias
	return true
}

func (x *Exchange) restoreTopicID(id *[16]byte) bool {
	if original, ok := x.originals[*id]; ok {
		*id = original
		return true
	}
	t := x.image.Topic(*id)
	return t == nil || x.tenant.Prefix.Owns(t.Name)
}
