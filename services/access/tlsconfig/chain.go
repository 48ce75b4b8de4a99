package tlsconfig

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"slices"
	"strings"
)

// chainOf follows the issuers of a certificate through the store, up to a root.
func (e *entries) chainOf(leaf *x509.Certificate) (chain []*x509.Certificate) {
	for c := leaf; c != nil && !slices.ContainsFunc(chain, c.Equal); c = e.issuerOf(c) {
		chain = append(chain, c)
		if namesIssuer(c, c) && (len(c.AuthorityKeyId) == 0 || bytes.Equal(c.AuthorityKeyId, c.SubjectKeyId)) {
			break
		}
	}
	return chain
}

// issuerOf tells CAs of one name apart by their key identifiers: a store may have both the old and the new one.
func (e *entries) issuerOf(c *x509.Certificate) (byName *x509.Certificate) {
	for _, issuer := range e.certificates {
		switch {
		case !namesIssuer(c, issuer):
		case len(c.AuthorityKeyId) == 0, bytes.Equal(c.AuthorityKeyId, issuer.SubjectKeyId):
			return issuer
		case len(issuer.SubjectKeyId) == 0:
			byName = issuer
		}
	}
	return byName
}

// namesIssuer ignores case and the types of strings, as Java does.
func namesIssuer(c, issuer *x509.Certificate) bool {
	return strings.EqualFold(c.Issuer.String(), issuer.Subject.String())
}

// isChain reports whether each certificate is followed by its issuer.
func isChain(certificates []*x509.Certificate) bool {
	for i := 1; i < len(certificates); i++ {
		if !namesIssuer(certificates[i-1], certificates[i]) || slices.ContainsFunc(certificates[:i], certificates[i].Equal) {
			return false
		}
	}
	return true
}

// subjectOf names a certificate that crypto/x509 refuses, for a message. It is empty if even that fails.
func subjectOf(der []byte) string {
	var c struct {
		Body struct {
			Version                             int `asn1:"optional,explicit,tag:0"`
			Serial, Algorithm, Issuer, Validity asn1.RawValue
			Subject                             pkix.RDNSequence
		}
	}
	if _, err := asn1.Unmarshal(der, &c); err != nil {
		return ""
	}
	return fmt.Sprintf(" (%s)", c.Body.Subject)
}
