package output

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const (
	letters      = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	alphanumeric = letters + "0123456789"
)

// AppendYAML converts JSON. YAML libraries would sort its keys or print bidi characters as they are.
func AppendYAML(dst, encoded []byte) ([]byte, error) {
	d := json.NewDecoder(bytes.NewReader(encoded))
	d.UseNumber()
	return appendYAMLValue(dst, d, "", false)
}

func appendYAMLValue(dst []byte, d *json.Decoder, indent string, afterKey bool) ([]byte, error) {
	token, err := d.Token()
	if err != nil {
		return nil, err
	}
	open, nested := token.(json.Delim)
	if !nested || !d.More() {
		if afterKey {
			dst = append(dst, ' ')
		}
		if nested {
			dst = append(dst, byte(open))
			token, err = d.Token()
		}
		return append(appendYAMLScalar(dst, token), '\n'), err
	}
	if afterKey {
		dst = append(dst, '\n')
	}
	for newLine := afterKey; d.More(); newLine = true {
		if newLine {
			dst = append(dst, indent...)
		}
		if open == '[' {
			dst = append(dst, "- "...)
		} else {
			key, err := d.Token()
			if err != nil {
				return nil, err
			}
			dst = append(appendYAMLScalar(dst, key), ':')
		}
		dst, err = appendYAMLValue(dst, d, indent+"  ", open == '{')
		if err != nil {
			return nil, err
		}
	}
	_, err = d.Token()
	return dst, err
}

func appendYAMLScalar(dst []byte, token json.Token) []byte {
	switch t := token.(type) {
	case nil:
		return append(dst, "null"...)
	case json.Number:
		// YAML 1.1 reads 1e-7 as text: it wants a point, and a sign in the exponent.
		if f, err := t.Float64(); err == nil && strings.ContainsAny(string(t), "eE") {
			return strconv.AppendFloat(dst, f, 'f', -1, 64)
		}
	case string:
		keyword := slices.Contains([]string{"", "y", "n", "yes", "no", "on", "off", "true", "false", "null"}, strings.ToLower(t))
		if keyword || !strings.Contains(letters, t[:1]) || strings.Trim(t, alphanumeric+"._-/") != "" {
			return strconv.AppendQuote(dst, t)
		}
	}
	return fmt.Append(dst, token)
}
