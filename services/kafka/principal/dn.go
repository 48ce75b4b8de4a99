// Package principal turns a certificate's subject into a Kafka principal: the distinguished name as Java writes it, then
// ssl.principal.mapping.rules. ACLs written for Apache Kafka must keep matching. It never verifies a certificate.
package principal

import (
	"encoding/asn1"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
)

// Anonymous is the principal of a client that has not authenticated.
const Anonymous = "User:ANONYMOUS"

// User returns the principal of a user name.
func User(name string) string { return "User:" + name }

// keywords are the attribute names of RFC 2253; Java writes all other attributes by number.
var keywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O", "2.5.4.11": "OU",
	"0.9.2342.19200300.100.1.25": "DC", "0.9.2342.19200300.100.1.1": "UID",
}

type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// attributeSET is a relative distinguished name; encoding/asn1 takes the tag from the suffix.
type attributeSET []attribute

// DistinguishedName formats a DER subject. pkix.Name.String is no substitute: it reorders attributes and re-encodes values.
// It differs from Java only for the obsolete BMPString and TeletexString, which Java misreads as UTF-8, merging distinct names.
func DistinguishedName(rawSubject []byte) (string, error) {
	var rdns []attributeSET
	if _, err := asn1.Unmarshal(rawSubject, &rdns); err != nil {
		return "", fmt.Errorf("certificate subject: %w", err)
	}
	var names []string
	for _, rdn := range slices.Backward(rdns) {
		var parts []string
		for _, a := range rdn {
			parts = append(parts, a.format())
		}
		names = append(names, strings.Join(parts, "+"))
	}
	return strings.Join(names, ","), nil
}

func (a attribute) format() string {
	name, known := keywords[a.Type.String()]
	if !known {
		name = a.Type.String()
	}
	var text string
	if _, err := asn1.Unmarshal(a.Value.FullBytes, &text); err != nil || !known || a.Value.Tag == asn1.TagNumericString {
		return name + "=#" + hex.EncodeToString(a.Value.FullBytes)
	}
	first := len(text) - len(strings.TrimLeft(text, " \r"))
	end := len(strings.TrimRight(text, " \r"))
	out := []byte(name + "=")
	for i, c := range []byte(text) {
		switch {
		case c == 0:
			out = append(out, `\00`...)
		case i < first || i >= end || strings.IndexByte(`,=+<>#;"\`, c) >= 0:
			out = append(out, '\\', c)
		default:
			out = append(out, c)
		}
	}
	return string(out)
}
