package tenant

import "strings"

// Prefix is what the stored names of a tenant's topics, groups, transactional ids and users begin with, such as "_t4k3x9q-". Its
// form is reserved, so a name alone says whose it is. The empty prefix stands for no tenant: it changes no name and owns all.
type Prefix string

// PrefixLength is the length of every tenant's prefix.
const PrefixLength = 9

const (
	marker   = "_t"
	digits   = "0123456789"
	alphabet = digits + "abcdefghijklmnopqrstuvwxyz"
)

// NewPrefix draws a prefix; random returns a number below its argument.
func NewPrefix(random func(n int) int) Prefix {
	b := append([]byte(marker), digits[random(len(digits))])
	for len(b) < PrefixLength-1 {
		b = append(b, alphabet[random(len(alphabet))])
	}
	return Prefix(append(b, '-'))
}

// PrefixOf returns the prefix of a stored name, which is empty if the name is no tenant's.
func PrefixOf(name string) Prefix {
	if len(name) < PrefixLength || !strings.HasPrefix(name, marker) || name[PrefixLength-1] != '-' {
		return ""
	}
	id := name[len(marker) : PrefixLength-1]
	if strings.IndexByte(digits, id[0]) < 0 || strings.Trim(id, alphabet) != "" {
		return ""
	}
	return Prefix(name[:PrefixLength])
}

// Clone is for a prefix that is kept. One from PrefixOf would keep the whole name alive.
func (p Prefix) Clone() Prefix { return Prefix(strings.Clone(string(p))) }

// IsPrefix reports whether a name is a tenant's prefix and nothing else.
func IsPrefix(name string) bool { return len(name) == PrefixLength && PrefixOf(name) != "" }

// PrefixOfPrincipal is PrefixOf for a principal such as "User:_t4k3x9q-alice".
func PrefixOfPrincipal(principal string) Prefix {
	_, name, _ := strings.Cut(principal, ":")
	return PrefixOf(name)
}

// Add returns the stored form of a name that the tenant uses.
func (p Prefix) Add(name string) string { return string(p) + name }

// Cut returns a stored name as the tenant knows it.
func (p Prefix) Cut(name string) string { return strings.TrimPrefix(name, string(p)) }

// Owns reports whether a stored name is the tenant's.
func (p Prefix) Owns(name string) bool { return strings.HasPrefix(name, string(p)) }

// AddToPrincipal is Add for the name in a principal. Text that is no principal stays as it is.
func (p Prefix) AddToPrincipal(principal string) string {
	if p == "" {
		return principal
	}
	return strings.Replace(principal, ":", ":"+string(p), 1)
}

// CutFromPrincipal reverses AddToPrincipal.
func (p Prefix) CutFromPrincipal(principal string) string {
	return strings.Replace(principal, ":"+string(p), ":", 1)
}

// CutFromText removes the prefix from all names in a message.
func (p Prefix) CutFromText(text string) string { return strings.ReplaceAll(text, string(p), "") }
