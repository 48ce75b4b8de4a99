// Package textsum gives Kafka's text files a checksum without changing their formats: its 32 bits are spaces and tabs at the end of
// the last line, which Kafka and earlier releases skip. Whoever rewrites such a file drops the checksum with it, so it is never stale.
//
// It must never parse a file.
package textsum

import (
	"bytes"
	"errors"
	"hash/crc32"
)

// ErrMismatch means that a text is not what its checksum was made for.
var ErrMismatch = errors.New("wrong checksum")

const digits = " \t"

// Add returns a text, which ends with a line break, with its checksum.
func Add(text []byte) []byte {
	out := bytes.Clone(bytes.TrimRight(text, digits+"\n"))
	sum := crc32.ChecksumIEEE(out)
	for bit := range 32 {
		out = append(out, digits[sum>>bit&1])
	}
	return append(out, '\n')
}

// Check returns ErrMismatch if a text has a checksum, or a part of one, that does not fit.
func Check(text []byte) error {
	line := bytes.TrimSuffix(text, []byte("\n"))
	if len(bytes.TrimRight(line, digits)) < len(line) && !Valid(text) {
		return ErrMismatch
	}
	return nil
}

// Valid reports whether a text has a checksum that fits.
func Valid(text []byte) bool { return bytes.Equal(text, Add(text)) }
