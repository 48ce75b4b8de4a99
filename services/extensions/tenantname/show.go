package tenantname

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"chancery.example/chancery.git/services/kafka/tenant"
)

// Tenants knows the tenants whose names a reader may see. With a nil *Tenants, all names are shown as they are stored.
type Tenants struct {
	prefixes func() map[string]tenant.Prefix
	names    func() map[tenant.Prefix]string
}

// NewTenants takes the prefixes by the tenants' names. It calls list at most once, and only for a name that may be a tenant's.
func NewTenants(list func() map[string]tenant.Prefix) *Tenants {
	t := &Tenants{prefixes: sync.OnceValue(list)}
	t.names = sync.OnceValue(func() map[tenant.Prefix]string {
		names := map[tenant.Prefix]string{}
		for name, prefix := range t.prefixes() {
			names[prefix] = name
		}
		return names
	})
	return t
}

// Shower is a value with stored names. Package fmt and JSON give those, and Show gives the ones that people read and write.
type Shower interface{ Show(*Tenants) string }

// Name is the stored name of a topic, a partition, a group, a transactional id or a user.
type Name string

// Show returns @acme/orders for _t4k3x9q-orders. A name that really begins with @acme/ gets another @, as Resolve expects.
func (n Name) Show(t *Tenants) string {
	stored := string(n)
	prefix := tenant.PrefixOf(stored)
	lookalike := TenantIn(stored)
	switch {
	case t == nil:
	case prefix != "" && t.names()[prefix] != "":
		return tenant.LoginName(t.names()[prefix], prefix.Cut(stored))
	case lookalike != "" && t.prefixes()[lookalike] != "":
		return "@" + stored
	}
	return stored
}

// Principal is a stored principal, such as User:_t4k3x9q-alice.
type Principal string

// Show returns a form such as User:@acme/alice.
func (p Principal) Show(t *Tenants) string {
	start := strings.IndexByte(string(p), ':') + 1
	return string(p[:start]) + Name(p[start:]).Show(t)
}

// Text is put together from names and other values once its reader is known.
type Text func(*Tenants) string

// Show returns the text.
func (x Text) Show(t *Tenants) string { return x(t) }

func (x Text) String() string { return x(nil) }

// Textf formats like fmt.Sprintf, and lets each argument that is a Shower show itself.
func Textf(format string, args ...any) Text {
	return func(t *Tenants) string {
		shown := slices.Clone(args)
		for i, arg := range args {
			switch value := arg.(type) {
			case Shower:
				shown[i] = value.Show(t)
			case error:
				shown[i] = Message(value.Error()).Show(t)
			}
		}
		return fmt.Sprintf(format, shown...)
	}
}

// Join lists stored names of the type N.
func Join[N interface {
	~string
	Shower
}](stored []string, separator string) Text {
	return func(t *Tenants) string {
		shown := make([]string, len(stored))
		for i, name := range stored {
			shown[i] = N(name).Show(t)
		}
		return strings.Join(shown, separator)
	}
}

// Message is an error, or another sentence from the cluster. Kafka's protocol carries those as finished text, so the names in them
// can only be recognized by the reserved form of a prefix. Whoever has the names themselves uses the other types.
type Message string

// Show replaces the prefixes with which words begin. Those in paths stay, because files and objects have stored names.
func (m Message) Show(t *Tenants) string {
	var out strings.Builder
	for i := 0; i < len(m); {
		prefix := tenant.PrefixOf(string(m[i:]))
		if prefix != "" && (i == 0 || strings.IndexByte(" \n\"'([,;:=", m[i-1]) >= 0) {
			out.WriteString(Name(prefix).Show(t))
			i += len(prefix)
		} else {
			out.WriteByte(m[i])
			i++
		}
	}
	return out.String()
}

// Compare orders two values as people read them. A prefix is random, so stored names that are sorted look unsorted once they are shown.
func (t *Tenants) Compare(a, b Shower) int { return strings.Compare(a.Show(t), b.Show(t)) }
