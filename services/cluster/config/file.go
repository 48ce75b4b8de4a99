package config

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"fmt"
	"io"
	"os"
)

// MaxFileBytes bounds a file of settings, secrets or certificates.
const MaxFileBytes = 16 << 20

// ReadFile reads a file of settings, secrets or certificates.
func ReadFile(path string) ([]byte, error) { return ReadFileUpTo(path, MaxFileBytes) }

// ReadFileUpTo reads a file that a user has named, who may have named a log or a device by mistake.
func ReadFileUpTo(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || info.Size() <= limit {
		data, err := io.ReadAll(io.LimitReader(f, limit+1))
		if int64(len(data)) <= limit {
			return data, err
		}
	}
	return nil, fmt.Errorf("%s is larger than %d MiB; check that it is the right file", path, limit>>20)
}

// ReadKeyPair reads a certificate and its key from PEM files.
func ReadKeyPair(certificateFile, keyFile string) (tls.Certificate, error) {
	certificate, certificateErr := ReadFile(certificateFile)
	key, keyErr := ReadFile(keyFile)
	if err := cmp.Or(certificateErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(certificate, key)
}

// InitHeader begins each file that 'chancery init' writes, in every release.
const InitHeader = "# Written by chancery init."

// IsFromInit reports whether 'chancery init' has written a file.
func IsFromInit(file []byte) bool { return bytes.HasPrefix(file, []byte(InitHeader)) }
