// Package clientquota has Kafka's rules for client quotas: which exist, which values are valid, and whose quota applies to a
// client. It must never measure or delay anything.
package clientquota

import (
	"crypto/sha256"
	"fmt"
	"math"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/kafka/errcode"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// The quota keys.
const (
	ProducerByteRate       = "producer_byte_rate"
	ConsumerByteRate       = "consumer_byte_rate"
	RequestPercentage      = "request_percentage"
	ControllerMutationRate = "controller_mutation_rate"
	ConnectionCreationRate = "connection_creation_rate"
)

// maxNameBytes bounds what is kept of names that clients choose.
const maxNameBytes = 256

// Check validates a quota of an entity.
func Check(entity metadata.QuotaEntity, key string, value float64) error {
	largest := math.MaxFloat64
	integral := false
	switch ip := entity.IP.Set; {
	case ip && key == ConnectionCreationRate:
		largest = math.MaxInt32
		integral = true
	case !ip && (key == ProducerByteRate || key == ConsumerByteRate):
		largest = math.MaxInt64
		integral = true
	case ip || key != RequestPercentage && key != ControllerMutationRate:
		return errcode.InvalidRequest.Errorf("Invalid configuration key %.200s", key)
	}
	switch {
	case value <= 0 || math.IsNaN(value):
		return errcode.InvalidRequest.Errorf("Quota %s must be greater than 0", key)
	case value > largest:
		return errcode.InvalidRequest.Errorf("Quota %s must be at most %g", key, largest)
	case integral && (value < 1 || math.Mod(value, 1) > 1e-6):
		return errcode.InvalidRequest.Errorf("%s cannot be a fractional value.", key)
	}
	return nil
}

// Match is the quota that applies to a client.
type Match struct {
	Value float64
	// Entity is where the quota is configured.
	Entity metadata.QuotaEntity
	// Group is the clients that share it: Entity with the client's names in place of defaults.
	Group metadata.QuotaEntity
}

// Resolve finds the most specific of the eight entities that sets a key. An empty client id is a name like any other.
//
// The user of a tenant has only that tenant's entities: their names have its prefix, and the bare prefix is its default.
func Resolve(lookup func(metadata.QuotaEntity) map[string]float64, key, user, clientID string) (Match, bool) {
	fallback := Default()
	if p := tenant.PrefixOf(user); p != "" {
		fallback = Named(string(p))
		clientID = p.Add(clientID)
	}
	for _, u := range [...]metadata.QuotaName{Named(user), fallback, {}} {
		for _, c := range [...]metadata.QuotaName{Named(clientID), fallback, {}} {
			m := Match{Entity: metadata.QuotaEntity{User: u, ClientID: c}}
			m.Value = lookup(m.Entity)[key]
			if m.Value > 0 {
				if u.Set {
					m.Group.User = Named(Shorten(user))
				}
				if c.Set {
					m.Group.ClientID = Named(Shorten(clientID))
				}
				return m, true
			}
		}
	}
	return Match{}, false
}

// Named returns the entity part for one name.
func Named(name string) metadata.QuotaName { return metadata.QuotaName{Set: true, Name: name} }

// Default returns the entity part for all names without a quota of their own.
func Default() metadata.QuotaName { return metadata.QuotaName{Set: true, Default: true} }

// User returns the name by which quotas refer to a principal such as "User:alice".
func User(principal string) string { return principal[strings.IndexByte(principal, ':')+1:] }

// Shorten replaces the tail of a very long name with a hash.
func Shorten(name string) string {
	if len(name) <= maxNameBytes {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	return fmt.Sprintf("%s...%x", name[:maxNameBytes/2], sum[:16])
}

// Describe formats an entity unambiguously, as in `user="alice" client-id=<default>`.
func Describe(e metadata.QuotaEntity) string {
	var parts []string
	for _, p := range e.Parts() {
		name := "<default>"
		if p.Name != nil {
			name = strconv.Quote(Shorten(*p.Name))
		}
		parts = append(parts, p.Type+"="+name)
	}
	return strings.Join(parts, " ")
}
