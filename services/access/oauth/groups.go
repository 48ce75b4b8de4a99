package oauth

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/principal"
)

// maxGroupsBytes bounds the groups of a token, because each check of an ACL goes through them and the console's cookie holds them.
// It is about twice the size of the 200 group ids that Entra ID puts into a token at most.
const maxGroupsBytes = 16 << 10

// The part of JSONPath that names one claim: $.a.b, $['a.b'].c, and either with [*] at its end.
var (
	pathStep  = regexp.MustCompile(`\.([^.\[\]*'"\s]+)|\.?\['([^']+)'\]|\.?\["([^"]+)"\]`)
	wholePath = regexp.MustCompile(`^\$(?:` + pathStep.String() + `)+(?:\[\*\]|\.\*)?$`)
)

// groupsClaim says where tokens have their groups. Without a name they have none.
type groupsClaim struct {
	name, delimiter string
	path            []string
}

func newGroupsClaim(node *configdef.Node) (groupsClaim, error) {
	const key = "sasl.oauthbearer.groups.claim.name"
	c := groupsClaim{name: configdef.SASLOAuthBearerGroupsClaimName.Of(node), delimiter: configdef.SASLOAuthBearerGroupsClaimDelimiter.Of(node)}
	switch {
	case wholePath.MatchString(c.name):
		for _, step := range pathStep.FindAllStringSubmatch(c.name, -1) {
			c.path = append(c.path, step[1]+step[2]+step[3])
		}
	case strings.ContainsAny(c.name, "$[*"):
		return c, fmt.Errorf("%s is %q; expected a claim's name, or a path such as $.realm_access.roles or $['my.app'].roles", key, c.name)
	default:
		c.path = strings.Split(c.name, ".")
	}
	return c, nil
}

// read fails if it cannot tell all of a token's groups, because an ACL may deny something to any of them.
func (c groupsClaim) read(claims map[string]any) (principal.Groups, error) {
	if c.name == "" {
		return "", nil
	}
	if c.isLeftOut(claims) {
		return "", fmt.Errorf("the provider has left the %s claim out of the token, as it does for too many groups", c.name)
	}
	names, ok := c.namesIn(c.find(claims))
	if !ok || slices.ContainsFunc(names, func(name string) bool { return strings.ContainsFunc(name, unicode.IsControl) }) {
		return "", fmt.Errorf("the token's %s claim is not a string or a list of strings, or has control characters", c.name)
	}
	groups := principal.NewGroups(slices.DeleteFunc(names, func(name string) bool { return name == "" })...)
	if len(groups) > maxGroupsBytes {
		return "", fmt.Errorf("the token's groups have %d bytes, expected at most %d", len(groups), maxGroupsBytes)
	}
	return groups, nil
}

// isLeftOut reports whether a token says that it lacks groups of its bearer.
func (c groupsClaim) isLeftOut(claims map[string]any) bool {
	elsewhere, _ := claims["_claim_names"].(map[string]any)
	if elsewhere[c.name] != nil || elsewhere[c.path[0]] != nil {
		return true
	}
	// Entra ID's marks speak of "groups", although an application can have its groups put in another claim, such as roles.
	tooMany := elsewhere["groups"] != nil || claims["hasgroups"] == true || claims["hasgroups"] == "true"
	return tooMany && (c.path[0] == "groups" || c.find(claims) == nil)
}

// find prefers a claim of the very name, which may be a URL with dots.
func (c groupsClaim) find(claims map[string]any) any {
	if value, ok := claims[c.name]; ok {
		return value
	}
	var value any = claims
	for _, step := range c.path {
		object, _ := value.(map[string]any)
		value = object[step]
	}
	return value
}

func (c groupsClaim) namesIn(value any) (names []string, ok bool) {
	switch value := value.(type) {
	case nil:
	case string:
		if c.delimiter == "" {
			return strings.Fields(value), true
		}
		for name := range strings.SplitSeq(value, c.delimiter) {
			names = append(names, strings.TrimSpace(name))
		}
	case []any:
		for _, entry := range value {
			name, ok := entry.(string)
			if !ok {
				return nil, false
			}
			names = append(names, name)
		}
	default:
		return nil, false
	}
	return names, true
}
