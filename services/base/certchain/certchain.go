// Package certchain finds the root that a listener's clients have to trust. A chain is a certificate and its issuers, in DER.
//
// It must never decide whether a peer is admitted.
package certchain

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"slices"
)

// verify returns the way from a chain's first certificate to one of the roots, or nil.
func verify(chain [][]byte, roots *x509.CertPool) []*x509.Certificate {
	certificates, err := x509.ParseCertificates(slices.Concat(chain...))
	if err != nil || len(certificates) == 0 || roots == nil {
		return nil
	}
	options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
	for _, issuer := range certificates[1:] {
		options.Intermediates.AddCert(issuer)
	}
	verified, err := certificates[0].Verify(options)
	if err != nil {
		return nil
	}
	return verified[0]
}

// LeadsTo reports whether a chain leads to one of the roots, which may be nil.
func LeadsTo(chain [][]byte, roots *x509.CertPool) bool { return verify(chain, roots) != nil }

// Complete returns the chain with its root, or unchanged if it leads to none of the roots.
func Complete(chain [][]byte, roots *x509.CertPool) [][]byte {
	var complete [][]byte
	for _, c := range verify(chain, roots) {
		complete = append(complete, c.Raw)
	}
	if complete == nil {
		return chain
	}
	return complete
}

// Root returns the chain's root in PEM. It is empty if the chain ends before that.
func Root(chain [][]byte) string {
	if len(chain) == 0 {
		return ""
	}
	last, err := x509.ParseCertificate(chain[len(chain)-1])
	if err != nil || !bytes.Equal(last.RawIssuer, last.RawSubject) {
		return ""
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: last.Raw}))
}
