//go:build deploy && linux

package deploy

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"slices"
	"testing"
	"time"
)

// certificateSpec is that of cert-manager's Certificate.
type certificateSpec struct {
	CommonName, SecretName  string
	IsCA                    bool
	DNSNames, Usages        []string
	IssuerRef               struct{ Name string }
	AdditionalOutputFormats []struct{ Type string }
}

type certificate struct {
	template      *x509.Certificate
	key           *ecdsa.PrivateKey
	pem, keystore string
}

// newCertificate is self-signed if the issuer is nil.
func newCertificate(t *testing.T, issuer *certificate, spec certificateSpec) *certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	c := &certificate{key: key, template: &x509.Certificate{
		Subject: pkix.Name{CommonName: spec.CommonName}, DNSNames: spec.DNSNames, IsCA: spec.IsCA, BasicConstraintsValid: true,
		NotBefore: time.Now(), NotAfter: time.Now().AddDate(0, 3, 0),
	}}
	for name, usage := range map[string]x509.ExtKeyUsage{"server auth": x509.ExtKeyUsageServerAuth, "client auth": x509.ExtKeyUsageClientAuth} {
		if slices.Contains(spec.Usages, name) {
			c.template.ExtKeyUsage = append(c.template.ExtKeyUsage, usage)
		}
	}
	issuer = cmp.Or(issuer, c)
	der, err := x509.CreateCertificate(rand.Reader, c.template, issuer.template, key.Public(), issuer.key)
	check(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	check(t, err)
	c.pem = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	c.keystore = string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})) + c.pem
	return c
}

func trusting(ca, serverName string) *tls.Config {
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: serverName}
	config.RootCAs.AppendCertsFromPEM([]byte(ca))
	return config
}

// issueCertificates stands in for cert-manager: it creates the Secrets that a namespace's Certificates ask for.
func issueCertificates(t *testing.T, c *controlPlane, namespace string) {
	const group = "/apis/cert-manager.io/v1"
	requests := list[certificateSpec](t, c, group, namespace, "certificates")
	issuers := map[string]*certificate{}
	for _, issuer := range list[struct{ CA struct{ SecretName string } }](t, c, group, namespace, "issuers") {
		for _, r := range requests {
			if r.Spec.SecretName == issuer.Spec.CA.SecretName {
				issuers[issuer.Metadata.Name] = newCertificate(t, nil, r.Spec)
			}
		}
	}
	for _, r := range requests {
		if r.Spec.IsCA {
			continue
		}
		issuer := issuers[r.Spec.IssuerRef.Name]
		check(t, expect(issuer != nil, "%s: there is no CA issuer %s", r.Metadata.Name, r.Spec.IssuerRef.Name))
		data := object{"ca.crt": issuer.pem}
		if slices.Contains(r.Spec.AdditionalOutputFormats, struct{ Type string }{"CombinedPEM"}) {
			data["tls-combined.pem"] = newCertificate(t, issuer, r.Spec).keystore
		}
		check(t, c.call("POST", "/api/v1/namespaces/"+namespace+"/secrets", object{"metadata": object{"name": r.Spec.SecretName}, "stringData": data}, nil))
	}
}
