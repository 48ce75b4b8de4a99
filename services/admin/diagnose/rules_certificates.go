package diagnose

import (
	"time"

	"chancery.example/chancery.git/services/extensions/report"
)

const (
	// longestNotice is how long before its end an ordinary certificate is reported.
	longestNotice = 14 * 24 * time.Hour
	// leastNotice is the time that a person gets, unless something has been seen to renew the certificate.
	leastNotice = 3 * time.Hour
	// Tools such as cert-manager renew a certificate when a third of its time is left, so one with a quarter left is overdue.
	overdueShare = 4
)

// noticeOf returns how long before its end a certificate is reported.
func noticeOf(v report.Validity) time.Duration {
	if v.CertificateStart.IsZero() {
		return longestNotice
	}
	notice := min(v.CertificateExpiry.Sub(v.CertificateStart)/overdueShare, longestNotice)
	if v.CertificateRenewed {
		return notice
	}
	return max(notice, leastNotice)
}

func checkCertificates(f *facts, c *findings) {
	check := func(p report.Process, purpose string, v report.Validity) {
		left := v.CertificateExpiry.Sub(f.now)
		if !p.Fenced && !v.CertificateExpiry.IsZero() && left < noticeOf(v) {
			c.add(expiring(p, left), "certificate", "%s, for %s: valid until %s", processText(p), purpose, v.CertificateExpiry.UTC().Format(time.RFC3339))
		}
	}
	for _, p := range f.processes {
		check(p, "other services", p.Validity)
		for _, l := range p.Listeners {
			check(p, "listener "+plain(l.Name), l.Validity)
		}
	}
}

func expiring(p report.Process, left time.Duration) Finding {
	finding := Finding{
		Severity: Warning, Check: "certificate-expiring", Summary: "will expire soon",
		Cause: "New connections fail once a certificate has expired.",
		Next:  "Replace the file, which needs no restart. If you have, the process's log says why it keeps the old one.",
	}
	if left <= 0 {
		finding.Severity = Critical
		finding.Summary = "expired"
		finding.Cause = "New connections fail."
	}
	if p.FromInit {
		finding.Next = "Renew them, with the cluster's folder as DIR. Nothing restarts. Replace a certificate of your own in DIR/files first."
		finding.Commands = []string{"chancery deploy --dir DIR --renew --execute"}
	}
	return finding
}
