package clusterdir

import (
	"crypto/tls"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"chancery.example/chancery.git/services/access/mtls/certs"
	"chancery.example/chancery.git/services/kafka/configcheck"
)

func TestOwnCertificatesAreJudgedAsClientsWould(t *testing.T) {
	authority := func() *tls.Certificate {
		pair, err := certs.NewAuthority()
		must(t, err)
		ca, err := tls.X509KeyPair(pair, pair)
		must(t, err)
		return &ca
	}
	const day = 24 * time.Hour
	company := authority()
	fresh := newFolder(t)
	for _, c := range []struct {
		host     string
		validity time.Duration
		trusted  *tls.Certificate
		says     string
	}{
		{"kafka.test", 400 * day, company, "^<nil>$"},
		{"*.test", 400 * day, company, "^<nil>$"},
		{"staging.test", 400 * day, company, "is for .*staging.test.*, but clients dial kafka.test"},
		{"kafka.test", 5 * day, company, "^warning: your own certificate for kafka.test ends on .*\n<nil>$"},
		{"kafka.test", -time.Minute, company, "is valid only from"},
		{"kafka.test", 400 * day, authority(), "is not trusted by admin.properties"},
		{"kafka.test", 400 * day, nil, "^warning: admin.properties will not work here.*\n<nil>$"},
	} {
		f := folder{t, maps.Clone(fresh.files), fresh.now}
		f.edit("$", "  ssl.keystore.location: /etc/chancery/files/server.pem")
		var err error
		f.files["files/server.pem"], err = certs.Sign(certs.ForListener([]string{c.host}), c.validity, company)
		must(t, err)
		if c.trusted != nil {
			f.files["files/ca.pem"] = certs.TrustStore(c.trusted)
		}
		var warnings strings.Builder
		accept := func(string, string, bool) ([]configcheck.Verdict, error) { return nil, nil }
		_, err = Prepare(Options{CheckFile: accept, Warnings: &warnings}, f.files)
		ofCertificates, _, _ := strings.Cut(warnings.String(), "warning: log.retention.ms")
		f.want(fmt.Sprint(ofCertificates, err), c.says)
	}
}
