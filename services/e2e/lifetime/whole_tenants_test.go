package lifetime

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// wholeTenants is a trait of secure, mirrored lives in a tenant. Their standby has no tenants but those that the link brings, with
// the applications' passwords. The pipeline belongs to the tenant, and so changes clusters with it.
const wholeTenants = "whole-tenants"

// wholeTenantsSteps is the life with this trait that CI plays.
const wholeTenantsSteps = "testdata/whole-tenants.txt"

// withWholeTenants has a random stream of its own, and changes no step.
func (p *planner) withWholeTenants(seed uint64) plan {
	p.random = rand.New(rand.NewPCG(seed, 112))
	// A link does not switch tiering off, so the model could not tell in which site a topic is tiered.
	if p.has(secure) && p.has(mirrored) && p.has(inTenant) && !p.has(fromEnd) && !p.has(archive) && !p.has("switch-tiering") {
		p.plan[0] = append(p.plan[0], p.maybe(75, wholeTenants)...)
	}
	return p.plan
}

// isCopy reports whether a site that is starting gets its tenants from the link.
func (s *site) isCopy() bool { return s.l.has(wholeTenants) && s.l.primary != nil }

// linkTenants creates the standby's link, with the operator's login.
func (l *life) linkTenants(flags []string) {
	s := l.standby
	source := l.primary
	s.saveCredentials(source, source.login.User, source.login.Password)
	s.mustRun(append([]string{"links", "create", source.name, "--source", source.Bootstrap[0], "--credentials", source.name, "--tenants", ".*"}, flags...)...)
	if s.prefix != "" {
		return
	}
	s.prefix = source.prefix
	own := map[string]string{tenant: "ZONE_" + strings.ToUpper(strings.Join(zones, ",ZONE_")), readingTenant: readersListener}
	for name, listeners := range own { // Listeners do not follow.
		l.await(ruleStuck, "tenant "+name+" in the standby", func() error { return s.run("tenants", "alter", name, "listeners="+listeners).want(0) })
	}
	s.awaitLogins()
}

// noteTiering tells the model that both sites tier the same topics. A compacted mirror that was on the disks stays there, so only a topic
// that was created as a table must be one in both.
func (l *life) noteTiering() {
	for _, t := range l.allTopics() {
		switch {
		case !t.tieredAt[l.primary.name] && !t.tieredAt[l.standby.name]:
		case t.rewritten:
			for _, s := range slices.DeleteFunc(l.sites(), (*site).isDead) {
				t.tieredAt[s.name] = s.configs(t)["remote.storage.enable"] == "true"
				if t.has(compacted) && t.has(tiered) && !t.tieredAt[s.name] {
					l.fail(ruleStuck, "the table %s is on the disks of %s, want it tiered", t.name, s.name)
				}
			}
		default:
			t.tieredAt[l.primary.name] = true
			t.tieredAt[l.standby.name] = true
		}
	}
}

// awaitShare waits until the standby shares a topic as the primary does.
func (s *site) awaitShare(t *topic) {
	s.l.await(ruleStuck, "the share of "+t.name+" to follow", func() error {
		if r := s.run("tenants", "shares"); !slices.Contains(strings.Fields(r.out), "@"+tenant+"/"+t.name) {
			return fmt.Errorf("got %s%s", r.out, r.errors)
		}
		return nil
	})
}

// movePipeline restarts the pipeline in the new primary after a promotion. Its output must stay exact.
func (l *life) movePipeline() {
	if l.has(wholeTenants) {
		l.noteTiering()
		l.pipeline.stop()
		l.pipeline.site = l.primary
		l.pipeline.start()
	}
}

// resetPipeline starts over after a failover, which keeps no transaction whole. The reversal then meets topics that were recreated.
func (l *life) resetPipeline() {
	if l.has(wholeTenants) {
		l.noteTiering()
		l.pipeline.stop()
		s := l.primary
		s.mustRun("topics", "delete", s.prefix+inputTopic, s.prefix+outputTopic, "--if-exists")
		l.pipeline = startPipeline(l.primary)
	}
}

// reversedTopics returns the arguments of a reversal. Whole tenants need none, also if they have recreated topics.
func (l *life) reversedTopics() (names []string) {
	s := l.standby
	if l.has(wholeTenants) {
		return nil
	}
	if len(l.schemas) > 0 {
		l.reverseSchemas()
	}
	for _, t := range l.allTopics() {
		names = append(names, s.stored(t))
	}
	return names
}
