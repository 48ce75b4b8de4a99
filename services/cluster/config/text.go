package config

import (
	"bufio"
	"bytes"
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// UTF8 drops the byte order mark of Windows editors, and converts the UTF-16 that PowerShell writes. Other bytes pass unchanged.
// It waits for the first byte.
func UTF8(r io.Reader) io.Reader {
	buffered := bufio.NewReader(r)
	first, err := buffered.Peek(1)
	if err != nil || first[0] < "\ufeff"[0] { // no mark, so do not wait for more of a short line
		return buffered
	}
	return transform.NewReader(buffered, unicode.BOMOverride(transform.Nop))
}

// ReadText is ReadFile for a file that an editor or a shell has written.
func ReadText(path string) (string, error) {
	data, err := ReadFile(path)
	if err != nil {
		return "", err
	}
	return decode(data)
}

func decode(data []byte) (string, error) {
	text, err := io.ReadAll(UTF8(bytes.NewReader(data)))
	return string(text), err
}
