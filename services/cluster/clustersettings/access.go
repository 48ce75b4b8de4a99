package clustersettings

import (
	"slices"
	"strings"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/metarecord"
)

// A gateway enforces the cluster's authorizer even if its file has none. It would then deny everything to everybody, so this file
// keeps the two settings that belong to the authorizer for it.
const (
	authorizerClass = "authorizer.class.name"
	allowEveryone   = "allow.everyone.if.no.acl.found"
	superUsers      = "super.users"
)

// InheritedSuperUsers returns the super users of a gateway whose file has neither an authorizer nor super.users.
func InheritedSuperUsers(image metadata.Reader) []string {
	return splitList(image.Config(metadata.ResourceSettings, stateResource)[superUsers])
}

// IsSuperUser reports whether any process has declared a principal among its super.users.
func IsSuperUser(image metadata.Reader, user string) bool {
	declares := func(p process) bool { return p.File != nil && slices.Contains(splitList(p.Compared[superUsers]), user) }
	return slices.Contains(InheritedSuperUsers(image), user) || slices.ContainsFunc(Read(image).processes.of(configdef.AllServices), declares)
}

func splitList(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ';' })
}

func (c *Cluster) hasAuthorizer() bool { return configdef.AuthorizerClassName.Of(c.configs()) != "" }

func (p process) hasAuthorizer() bool {
	_, class := p.Lines[authorizerClass].Split()
	return class != ""
}

func (p process) inheritsAccess() bool {
	return !p.hasAuthorizer() && !slices.Contains(p.Keys, superUsers)
}

// inherits reports whether a file's lack of a line says nothing about the setting.
func (p process) inherits(s configdef.ClusterSetting) bool {
	return s.Name == allowEveryone && p.inheritsAccess()
}

func (ps processes) allInherit(s configdef.ClusterSetting) bool {
	return !slices.ContainsFunc(ps, func(p process) bool { return !p.inherits(s) })
}

// decideSuperUsers stores the users that all gateways with the authorizer list. Without such gateways, the last list stays.
func (c *Cluster) decideSuperUsers(steady bool) []metarecord.Record {
	gateways := c.processes.of(configdef.Gateway).declared().where(process.hasAuthorizer)
	if len(gateways) == 0 {
		return nil
	}
	current, isStored := c.stored(stateResource)[superUsers]
	users := splitList(gateways[0].Compared[superUsers])
	if isStored && c.hasAuthorizer() && !steady {
		// The gateway that lacks a user may be restarting, so for now the list only shrinks.
		users = splitList(current)
	}
	for _, p := range gateways {
		listed := splitList(p.Compared[superUsers])
		users = slices.DeleteFunc(users, func(user string) bool { return !slices.Contains(listed, user) })
	}
	next := strings.Join(users, ";")
	if isStored && next == current {
		return nil
	}
	return []metarecord.Record{record(stateResource, superUsers, &next)}
}

// inheritances reports the gateways with super users that their files do not show.
func (c *Cluster) inheritances() (all []report.Disagreement) {
	for _, p := range c.processes.declared().where(c.inheritsSuperUsers) {
		all = append(all, report.Disagreement{
			Kind: report.Inherited, Key: superUsers, Service: configdef.Gateway.String(),
			Process: p.String(), Other: theCluster, OtherValue: c.stored(stateResource)[superUsers],
		})
	}
	return all
}

func (c *Cluster) inheritsSuperUsers(p process) bool {
	return p.runs(configdef.Gateway) && p.inheritsAccess() && c.hasAuthorizer() && len(InheritedSuperUsers(c.image)) > 0
}
