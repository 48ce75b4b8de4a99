package diagnose

import (
	"cmp"
	"strings"

	"chancery.example/chancery.git/services/admin/kafkaadmin"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/extensions/mirror"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/extensions/tenantname"
)

// failingCopySeconds is how far behind a partition that retries must be to count as failing. An election at the source takes less.
const failingCopySeconds = 15

// failureOfCopies returns the error of one of a link's partitions that has not been copied for a while, or "". Once it is too far behind,
// its topic has a finding of its own.
func (f *facts) failureOfCopies(link string) string {
	for _, m := range f.mirrors {
		for _, p := range m.Copies {
			seconds := float64(p.LagMs) / 1000
			isRetrying := m.Link == link && m.State == mirror.Mirroring && p.Stop == nil && p.Error != ""
			if isRetrying && seconds >= failingCopySeconds && !f.tooLong(seconds) {
				return p.Error
			}
		}
	}
	return ""
}

// checkFailingLink reports a link whose source answers, so that a failover would give up records for nothing. The finding has the
// link's severity and commands already.
func checkFailingLink(f *facts, c *findings, l report.MirrorLink, finding Finding) {
	finding.Check = "link-failing"
	finding.Summary = "failing in part"
	finding.Cause = "The source answers, but this fails: " + plain(l.Error)
	finding.Next = "Repair that, such as a partition without a leader at the source, or a missing permission. The link retries by itself."
	var waiting []string
	for _, m := range f.mirrors {
		for _, p := range m.Copies {
			if m.Link == l.Name && p.Stop == nil && (p.Error != "" || p.Outdated) {
				waiting = include(waiting, tenantname.Textf("%s:%d", tenantname.Name(m.Name), p.Number).Show(f.Tenants))
			}
		}
	}
	c.add(finding, "link", "%s: partitions that are not copied: %s", plain(l.Name), cmp.Or(strings.Join(waiting, ", "), "none"))
}

// Stops returns the findings about the stopped partitions of one mirror, so that its page has the same advice as a diagnosis.
func Stops(m *kafkaadmin.Mirror) []Finding {
	c := &findings{byCause: map[[2]string]*draft{}}
	checkStops(m, c)
	return lists.Map(c.all, func(d *draft) Finding { return d.Finding })
}
