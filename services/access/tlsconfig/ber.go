package tlsconfig

import (
	"encoding/asn1"
	"errors"
)

const (
	tagSequence    = 0x30
	bitConstructed = 0x20
	maxBERDepth    = 32
)

var errDamagedASN1 = errors.New("truncated or damaged ASN.1")

// unmarshalBER is asn1.Unmarshal for the looser encoding that Bouncy Castle, NSS and Windows write, and Java reads.
func unmarshalBER(ber []byte, to any) error {
	value, _, err := readBER(ber, maxBERDepth)
	if err == nil {
		_, err = asn1.Unmarshal(value.FullBytes, to)
	}
	return err
}

// readBER reads one value. It gives all lengths their shortest definite form, and joins octet strings that come in pieces.
func readBER(in []byte, depth int) (v asn1.RawValue, rest []byte, err error) {
	if len(in) < 2 || depth == 0 {
		return v, nil, errDamagedASN1
	}
	v = asn1.RawValue{Class: int(in[0] >> 6), IsCompound: in[0]&bitConstructed != 0, Tag: int(in[0] & 0x1f)}
	length := int(in[1])
	indefinite := in[1] == 0x80
	rest = in[2:]
	if length >= 0x80 { // The long form: the low bits say how many bytes the length has. With none, two zero bytes end the content.
		digits := length - 0x80
		for length = 0; digits > 0 && len(rest) > 0 && length <= len(in); digits-- {
			length = length<<8 | int(rest[0])
			rest = rest[1:]
		}
	}
	if length > len(rest) || (indefinite && !v.IsCompound) {
		return v, nil, errDamagedASN1
	}
	content := rest
	if !indefinite {
		content = rest[:length]
		rest = rest[length:]
	}
	if !v.IsCompound {
		v.Bytes = content
		content = nil
	}
	inPieces := v.Class == asn1.ClassUniversal && v.Tag == asn1.TagOctetString
	for indefinite || len(content) > 0 {
		if indefinite && len(content) >= 2 && content[0] == 0 && content[1] == 0 {
			rest = content[2:]
			break
		}
		var child asn1.RawValue
		child, content, err = readBER(content, depth-1)
		if err != nil {
			return v, nil, err
		}
		if inPieces {
			v.Bytes = append(v.Bytes, child.Bytes...)
		} else {
			v.Bytes = append(v.Bytes, child.FullBytes...)
		}
	}
	v.IsCompound = v.IsCompound && !inPieces
	v.FullBytes, err = asn1.Marshal(v)
	return v, rest, err
}
