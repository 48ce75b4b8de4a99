package clusterdir

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"chancery.example/chancery.git/services/access/clientconfig"
	"chancery.example/chancery.git/services/access/mtls/certs"
	"chancery.example/chancery.git/services/access/tlsconfig"
	"chancery.example/chancery.git/services/base/lists"
	"chancery.example/chancery.git/services/cluster/config"
	"chancery.example/chancery.git/services/operations/clusterdir/plan"
)

// noticeTime is how long before its end a certificate that the folder cannot renew gets a warning.
const noticeTime = 30 * 24 * time.Hour

// checkOwnCertificates judges the operator's certificates as clients will. A gateway is ready with any, so nothing else would stop
// them from reaching every gateway.
func checkOwnCertificates(p *plan.Plan, scratch string, warnings io.Writer) error {
	var notes []string
	for _, file := range slices.Sorted(maps.Keys(p.Processes)) {
		if !(plan.Process{Service: p.Processes[file]}).IsGateway() {
			continue
		}
		settings, err := config.Read(filepath.Join(scratch, file), nil)
		if err != nil {
			return err
		}
		values := settings.Map()
		for _, l := range p.Listeners(path.Dir(file)) {
			own := tlsconfig.SettingsOf(func(key string) string {
				return cmp.Or(values["listener.name."+strings.ToLower(l.Name)+"."+key], values[key])
			})
			if plan.IsGeneratedKeyStore(own.KeystoreLocation) {
				continue
			}
			more, err := judge(own, l, clientconfig.Properties(p.Login().Settings))
			if err != nil {
				return fmt.Errorf("the certificate of the listener %s on %s %w", l.Name, path.Dir(file), err)
			}
			notes = append(notes, more...)
		}
	}
	for _, note := range lists.Distinct(notes) {
		fmt.Fprintln(warnings, "warning:", note)
	}
	return nil
}

// judge fails with the end of a sentence about the certificate.
func judge(s tlsconfig.Settings, l plan.Listener, client clientconfig.Properties) (notes []string, _ error) {
	store, err := tlsconfig.Open(s)
	if err != nil {
		return nil, fmt.Errorf("cannot be read: %w", err)
	}
	chain, found := lists.Find(store.Certificates(), func(c tls.Certificate) bool { return c.Leaf.VerifyHostname(l.Address) == nil })
	if !found {
		names := lists.Flat(store.Certificates(), func(c tls.Certificate) []string { return certs.Names(c.Leaf) })
		return nil, fmt.Errorf("is for %s, but clients dial %s: expected that among its subject alternative names", cmp.Or(strings.Join(names, ", "), "no host"), l.Address)
	}
	leaf := chain.Leaf
	switch now := time.Now(); {
	case now.Before(leaf.NotBefore) || now.After(leaf.NotAfter):
		return nil, fmt.Errorf("is valid only from %s until %s: replace it", leaf.NotBefore.Format(time.DateTime), leaf.NotAfter.Format(time.DateTime))
	case leaf.NotAfter.Sub(now) < noticeTime:
		notes = append(notes, fmt.Sprintf("your own certificate for %s ends on %s, and --renew does not replace it", l.Address, leaf.NotAfter.Format(time.DateOnly)))
	}
	if !l.IsOperators {
		return notes, nil
	}
	trust, err := client.TLS()
	if err != nil {
		return nil, fmt.Errorf("cannot be checked, because files/ca.pem has no CA: %w", err)
	}
	switch err := verify(chain, trust.RootCAs); {
	case err == nil:
		return notes, nil
	case client["ssl.truststore.certificates"] == "": // The clients' systems may trust more than this one.
		return append(notes, fmt.Sprintf("%s will not work here, because this system does not trust your own certificate: put its CA into files/ca.pem (%v)", plan.ClientFile, err)), nil
	default:
		return nil, fmt.Errorf("is not trusted by %s: expected its CA in files/ca.pem, each intermediate one in the key store, and ssl.keystore.location "+
			"among the settings of the whole cluster (%w)", plan.ClientFile, err)
	}
}

func verify(chain tls.Certificate, roots *x509.CertPool) error {
	issuers, err := x509.ParseCertificates(slices.Concat(chain.Certificate[1:]...))
	if err != nil {
		return err
	}
	intermediates := x509.NewCertPool()
	for _, c := range issuers {
		intermediates.AddCert(c)
	}
	_, err = chain.Leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates})
	return err
}
