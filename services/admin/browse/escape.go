package browse

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// hidden reports whether a character controls a terminal, reorders text or is invisible. Joiners stay: emoji and several
// scripts need them.
func hidden(r rune) bool {
	if r < utf8.RuneSelf {
		return r < ' ' || r == unicode.MaxASCII
	}
	return unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp) && !unicode.Is(unicode.Join_Control, r)
}

// PrintablePrefix counts the leading bytes that are printable ASCII. Those need no escape, and take one column each.
func PrintablePrefix(b []byte) (n int) {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	// Eight bytes are tested at once. A byte below the space gets its high bit by the subtraction, and DEL by the addition.
	for ; n+8 <= len(b); n += 8 {
		if word := binary.LittleEndian.Uint64(b[n:]); (word|(word-' '*ones)|(word+ones))&highBits != 0 {
			break
		}
	}
	for n < len(b) && ' ' <= b[n] && b[n] < unicode.MaxASCII {
		n++
	}
	return n
}

// Escape makes text safe to show on one line: control, bidi and invisible characters and invalid bytes become Go escapes.
func Escape(text string) string {
	if rest := text[PrintablePrefix([]byte(text)):]; utf8.ValidString(rest) && !strings.ContainsFunc(rest, hidden) {
		return text
	}
	var b strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		if hidden(r) || r == utf8.RuneError && size == 1 {
			b.WriteString(strings.Trim(strconv.Quote(text[:size]), `"`))
		} else {
			b.WriteString(text[:size])
		}
		text = text[size:]
	}
	return b.String()
}

// AppendSafeJSON appends JSON with the same characters escaped in JSON's own way, so it keeps its meaning.
func AppendSafeJSON(dst, encoded []byte) []byte {
	start := 0
	for i := PrintablePrefix(encoded); i < len(encoded); {
		if encoded[i] < unicode.MaxASCII {
			i += max(1, PrintablePrefix(encoded[i:]))
			continue
		}
		r, size := utf8.DecodeRune(encoded[i:])
		if hidden(r) {
			dst = append(dst, encoded[start:i]...)
			start = i + size
			for _, unit := range utf16.AppendRune(nil, r) {
				dst = fmt.Appendf(dst, `\u%04x`, unit)
			}
		}
		i += size
	}
	return append(dst, encoded[start:]...)
}

// unescapeJSON writes the \u escapes of valid JSON as the characters that they stand for. What JSON must escape, what Escape
// would escape, and halves of surrogate pairs stay as they are.
func unescapeJSON(text string) string {
	const unitBytes = len(`\u0000`)
	if !strings.Contains(text, `\u`) {
		return text
	}
	unit := func(s string) rune {
		if len(s) < unitBytes || s[:2] != `\u` {
			return 0
		}
		n, _ := strconv.ParseUint(s[2:unitBytes], 16, 16)
		return rune(n)
	}
	var b strings.Builder
	for {
		i := strings.IndexByte(text, '\\')
		if i < 0 || i == len(text)-1 {
			return b.String() + text
		}
		b.WriteString(text[:i])
		text = text[i:]
		r := unit(text)
		size := unitBytes
		if utf16.IsSurrogate(r) {
			if pair := utf16.DecodeRune(r, unit(text[size:])); pair != utf8.RuneError {
				r = pair
				size = 2 * unitBytes
			}
		}
		if hidden(r) || utf16.IsSurrogate(r) || r == '"' || r == '\\' {
			size = 2
			b.WriteString(text[:size])
		} else {
			b.WriteRune(r)
		}
		text = text[size:]
	}
}
