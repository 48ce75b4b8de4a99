package tlsconfig

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

const pemBegin = "-----BEGIN "

var (
	// pemBlock is more lenient than encoding/pem: PEM text in a properties file has lost its line breaks.
	pemBlock  = regexp.MustCompile(pemBegin + `([A-Z0-9 ]+)-----((?s).*?)-----END [A-Z0-9 ]+-----`)
	pemHeader = regexp.MustCompile(`(?m)^.*:.*$`)
)

func decodePEM(data []byte) (*entries, error) {
	blocks := pemBlock.FindAllSubmatch(data, -1)
	if len(blocks) != bytes.Count(data, []byte(pemBegin)) {
		return nil, errors.New("a PEM block is truncated")
	}
	e := new(entries)
	for i, block := range blocks {
		kind := string(block[1])
		body := string(block[2])
		name := fmt.Sprintf("PEM block %d, %s", i+1, kind)
		der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(pemHeader.ReplaceAllString(body, "")), ""))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		switch {
		case kind == "CERTIFICATE", kind == "X509 CERTIFICATE", kind == "TRUSTED CERTIFICATE":
			c, err := e.addCertificate(name, der)
			if err != nil {
				return nil, err
			}
			if c != nil && !isRejected(der[len(c.Raw):]) {
				e.trust(c)
			}
		case strings.HasSuffix(kind, "PRIVATE KEY") && len(e.keys) == 0:
			e.keys = []keyEntry{{alias: name, open: func(password string) (crypto.PrivateKey, error) {
				if strings.Contains(body, "DEK-Info:") {
					return nil, errors.New("it has OpenSSL's legacy encryption; convert it with `openssl pkcs8 -topk8`")
				}
				return parsePEMKey(kind, der, password)
			}}}
		case kind != "EC PARAMETERS": // The key repeats them.
			e.skipped = append(e.skipped, fmt.Errorf("%s: only certificates and the first private key are read", name))
		}
	}
	if len(e.keys) > 0 && isChain(e.certificates) {
		e.keys[0].chain = e.certificates
	}
	return e, nil
}

// isRejected reports whether the trust settings that OpenSSL appends to a certificate distrust it for any purpose.
func isRejected(settings []byte) bool {
	var uses struct {
		Trusted  []asn1.ObjectIdentifier `asn1:"optional"`
		Rejected []asn1.ObjectIdentifier `asn1:"optional,tag:0"`
	}
	_, err := asn1.Unmarshal(settings, &uses)
	return err == nil && len(uses.Rejected) > 0
}

func parsePEMKey(kind string, der []byte, password string) (crypto.PrivateKey, error) {
	switch kind {
	case "RSA PRIVATE KEY":
		return x509.ParsePKCS1PrivateKey(der)
	case "EC PRIVATE KEY":
		return x509.ParseECPrivateKey(der)
	case "ENCRYPTED PRIVATE KEY":
		return decryptKey(der, password)
	}
	return parseKey(der)
}
