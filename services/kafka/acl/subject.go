package acl

import (
	"net/netip"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/kafka/principal"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Subject is a client that ACLs apply to. Subjects are comparable.
type Subject struct {
	principal string
	groups    principal.Groups
	tenant    tenant.Prefix
	// everyone is the wildcard principal of the tenant.
	everyone string
	// address is the client's address as a key of a host tree.
	address      string
	allowIfNoACL bool
}

// NewSubject describes a client. The host is its IP address, with or without the slash that Kafka puts in front;
// allowIfNoACL is allow.everyone.if.no.acl.found.
func NewSubject(user, host string, allowIfNoACL bool) Subject {
	s := Subject{principal: user, tenant: tenant.PrefixOfPrincipal(user), allowIfNoACL: allowIfNoACL}
	s.everyone = s.tenant.AddToPrincipal(Everyone)
	if addr, err := netip.ParseAddr(strings.TrimPrefix(host, "/")); err == nil {
		s.address = addressKey(addr, addr.BitLen())
	}
	return s
}

// In returns the subject as a member of groups.
func (s Subject) In(groups principal.Groups) Subject {
	s.groups = groups
	return s
}

// principals yields all that an ACL can call the subject by. Its groups are those of its own tenant, whatever their names.
func (s Subject) principals(yield func(string) bool) {
	if !yield(s.principal) || !yield(s.everyone) {
		return
	}
	for name := range s.groups.All() {
		if !yield(principal.GroupPrefix + string(s.tenant) + name) {
			return
		}
	}
}

// hostKey returns a key that is a prefix of the keys of exactly those addresses that an ACL's host matches.
func hostKey(host string) string {
	if host == Wildcard {
		return ""
	}
	if addr, err := netip.ParseAddr(withoutLeadingZeros(host)); err == nil {
		return addressKey(addr, addr.BitLen())
	}
	if cidr, err := netip.ParsePrefix(host); err == nil {
		return addressKey(cidr.Addr(), cidr.Bits())
	}
	return "?" + host
}

// withoutLeadingZeros rewrites an IPv4 address such as 192.168.001.010, which Kafka reads as decimal and Go refuses.
func withoutLeadingZeros(host string) string {
	octets := strings.Split(host, ".")
	for i, octet := range octets {
		if n, err := strconv.ParseUint(octet, 10, 8); err == nil {
			octets[i] = strconv.FormatUint(n, 10)
		}
	}
	return strings.Join(octets, ".")
}

// addressKey spells out the family and the leading bits of an address, one byte for each bit.
func addressKey(addr netip.Addr, bits int) string {
	const mappedPrefixBits = 96
	if addr.Is4In6() && bits >= mappedPrefixBits {
		addr = addr.Unmap()
		bits -= mappedPrefixBits
	}
	raw := addr.AsSlice()
	key := [1 + 128]byte{byte(len(raw))}
	for i := range bits {
		key[1+i] = raw[i/8] >> (7 - i%8) & 1
	}
	return string(key[:1+bits])
}
