package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"chancery.example/chancery.git/services/kafka/errcode"
)

// The limits of a link.
const (
	maxNameBytes    = 64
	maxSources      = 32
	maxAddressBytes = 260
	maxExpressions  = 1000
	// MaxValueBytes limits the JSON of a link and of a topic's state, as Kafka limits the value of a config.
	MaxValueBytes = 32767
)

const (
	alphanumerics = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
	nameRule      = "expected 1 to %d letters, digits, '.', '_' and '-', beginning with a letter or a digit"
)

// Check returns INVALID_CONFIG, with the reason, if no cluster can have this link.
func (l *Link) Check() error {
	if err := l.check(); err != nil {
		return errcode.InvalidConfig.Errorf("The link is not valid: %v.", err)
	}
	return nil
}

func (l *Link) check() error {
	switch size := len(Encode(l)); {
	case !isName(l.Name):
		return fmt.Errorf("its name is %.100q; "+nameRule, l.Name, maxNameBytes)
	case l.Credentials != "" && !isName(l.Credentials):
		// The text is not repeated, since somebody may have given a password in place of a name.
		return fmt.Errorf("credentials names a file without its directory and without .properties; "+nameRule, maxNameBytes)
	case len(l.Source) == 0 || len(l.Source) > maxSources:
		return fmt.Errorf("it has %d source addresses; expected 1 to %d", len(l.Source), maxSources)
	case l.StartMs < Earliest:
		return fmt.Errorf("its start is %d; expected a time, %d for the earliest offset or %d for the latest", l.StartMs, Earliest, Latest)
	case l.BytesPerSec < 0:
		return fmt.Errorf("its rate is %d bytes a second; expected 0 for no limit, or more", l.BytesPerSec)
	case l.ReplicationFactor < 0:
		return fmt.Errorf("its replication factor is %d; expected 0 for the source's, or more", l.ReplicationFactor)
	case l.CopiesTenants() && l.Tenant != "":
		return errors.New("it has both tenant, which leads into one, and tenants, which copies the source's; expected one of them")
	case l.CopiesTenants() && l.StartMs != Earliest:
		return errors.New("it copies tenants, which arrive whole, so it cannot have another start; give the topics that need one their own link")
	case len(l.Tenants.Exclude) > 0 && !l.CopiesTenants():
		return errors.New("it excludes tenants, but selects none")
	case size > MaxValueBytes:
		return fmt.Errorf("it takes %d bytes; expected at most %d, so use patterns in place of long lists", size, MaxValueBytes)
	}
	for i, address := range l.Source {
		if !isAddress(address) {
			return fmt.Errorf("source address %d is not HOST:PORT; it must have no scheme, user or password", i+1)
		}
	}
	return cmp.Or(l.Tenants.check("tenants"), l.Topics.check("topics"), l.Groups.check("groups"), l.ACLs.check("ACLs"), l.Quotas.check("quotas"))
}

func (s Selection) check(what string) error {
	if n := len(s.Include) + len(s.Exclude); n > maxExpressions {
		return fmt.Errorf("it selects %s with %d expressions; expected at most %d", what, n, maxExpressions)
	}
	if _, err := s.Compile(); err != nil {
		return fmt.Errorf("among its %s, %w", what, err)
	}
	return nil
}

func isName(s string) bool {
	return s != "" && len(s) <= maxNameBytes && strings.Contains(alphanumerics, s[:1]) && strings.Trim(s, alphanumerics+"._-") == ""
}

func isAddress(s string) bool {
	colon := strings.LastIndexByte(s, ':')
	if colon < 1 || len(s) > maxAddressBytes {
		return false
	}
	host := s[:colon]
	allowed := alphanumerics + "._-"
	if len(host) > 2 && host[0] == '[' && host[len(host)-1] == ']' {
		host = host[1 : len(host)-1]
		allowed += ":%"
	}
	port, err := strconv.ParseUint(s[colon+1:], 10, 16)
	return err == nil && port > 0 && strings.Trim(host, allowed) == ""
}
