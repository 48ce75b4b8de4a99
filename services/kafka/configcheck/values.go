package configcheck

import (
	"regexp"
	"strings"

	"chancery.example/chancery.git/services/kafka/configdef"
)

var (
	trailingComment = regexp.MustCompile(`\s#`)
	quoted          = regexp.MustCompile(`^("[^"]*"|'[^']*')$`)
	// A comma alone proves nothing, because a certificate's name has some.
	tenantsPrincipal = regexp.MustCompile(`:@[a-z0-9-]+/`)
	joinedPrincipals = regexp.MustCompile(`[^;\s]\s*[,\s]\s*(User|Group):`)
)

// Doubt says why a valid value hardly means what its author meant; empty if it may. The value applies all the same, because Java
// reads it in the same way.
func Doubt(key, value string) string {
	value = strings.TrimSpace(value)
	d := configdef.Lookup(configdef.BrokerResource, key)
	switch {
	case d != nil && d.Sensitive(), strings.Contains(key, "secret"):
		return ""
	case trailingComment.MatchString(value):
		return "The # and the text after it are part of the value. Put a comment on a line of its own."
	case quoted.MatchString(value):
		return "The quotes are part of the value. Remove them."
	case key == "super.users" && joinedPrincipals.MatchString(value):
		return "Several principals are read as one. Separate them with semicolons, as in User:admin;User:ops."
	case key == "super.users" && tenantsPrincipal.MatchString(value):
		return "A name such as @acme/admin is taken literally here. For a tenant's user, set the tenant's own super.users."
	case strings.HasSuffix(key, ".bucket") && strings.Contains(value, "/") && !strings.HasPrefix(value, "arn:"):
		return "It must be the bucket's name, without a scheme or a path. Use rsm.config.endpoint and rsm.config.prefix for those."
	case configdef.Matches("*.dir *.dirs *.dir.path *.file *.location", key) && strings.HasPrefix(value, "~"):
		return "The ~ does not stand for a home directory here. Write the whole path."
	}
	return ""
}
