package clustersettings

import (
	"slices"

	"chancery.example/chancery.git/services/cluster/metadata"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/kafka/principal"
)

// Processes returns the rows of report.Processes.
func (c *Cluster) Processes() (rows []report.Process) {
	for _, p := range declared(c.image) {
		row := report.Process{Kind: p.Kind.String(), ID: p.ID, Fenced: p.fenced, Setup: c.registeredSetup(p.Member)}
		if p.File != nil && p.Setup != nil {
			row.Setup = *p.Setup
			row.Described = true
		}
		if p.File != nil && p.runs(configdef.Gateway) {
			row.EnforcesACLs = c.hasAuthorizer() || p.hasAuthorizer()
			row.TrustsAnonymous = slices.Contains(c.superUsersOf(p), principal.Anonymous)
		}
		rows = append(rows, row)
	}
	return rows
}

// registeredSetup returns what is known of a process that has not described itself.
func (c *Cluster) registeredSetup(m metadata.Member) (setup report.Setup) {
	var zone *string
	switch m.Kind {
	case metadata.Voter:
	case metadata.Storage:
		zone = c.image.Broker(m.ID).Rack
	default:
		service := c.image.Service(m.Kind, m.ID)
		setup = report.Setup{Machine: service.Host, Version: service.Version}
		zone = service.Rack
	}
	if zone != nil {
		setup.Zone = *zone
	}
	return setup
}

func (c *Cluster) superUsersOf(gateway process) []string {
	if !c.inheritsSuperUsers(gateway) {
		return splitList(gateway.Compared[superUsers])
	}
	isServed := func(address string) bool { return !isClosed(c.image, address) }
	servesAnonymous := gateway.OpenListeners == nil || slices.ContainsFunc(gateway.OpenListeners, isServed)
	return slices.DeleteFunc(InheritedSuperUsers(c.image), func(user string) bool { return user == principal.Anonymous && !servesAnonymous })
}
