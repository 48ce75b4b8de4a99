package tlsconfig

import (
	"crypto/x509"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery.example/chancery.git/services/testkit/pki"
)

func oneLine(t testing.TB, path string) string {
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(string(data), "\n", " ")
}

func TestFormats(t *testing.T) {
	t.Chdir("testdata")
	for name, s := range map[string]Settings{
		"PKCS8, issuer first": {KeystoreLocation: "pkcs8.pem", TruststoreLocation: "ca.pem"},
		"PKCS1":               {KeystoreLocation: "pkcs1.pem", TruststoreLocation: "ca.pem"},
		"encrypted PEM":       {KeystoreLocation: "encrypted.pem", KeyPassword: "key-secret", TruststoreLocation: "encrypted.pem"},
		"PEM with 3DES":       {KeystoreLocation: "3des.pem", KeyPassword: "key-secret", TruststoreLocation: "ca.pem"},
		"PEM on one line":     {Key: oneLine(t, "pkcs1.pem"), CertificateChain: oneLine(t, "ca.pem"), TrustedCertificates: oneLine(t, "ca.pem")},
		"PKCS12":              {KeystoreLocation: "openssl.p12", KeystorePassword: "secret", TruststoreLocation: "trust.p12", TruststorePassword: "secret"},
		"one PKCS12 for both": {KeystoreLocation: "both.p12", KeystorePassword: "secret", TruststoreLocation: "both.p12", TruststorePassword: "secret"},
		"JKS":                 {KeystoreLocation: "key.jks", KeystorePassword: "secret", KeyPassword: "key-secret", TruststoreLocation: "trust.jks", TruststorePassword: "secret"},
		"JKS, no password":    {KeystoreLocation: "pkcs8.pem", TruststoreLocation: "trust.jks"},
	} {
		store, err := Open(s)
		if err != nil {
			t.Errorf("%s: got %v, want no error", name, err)
			continue
		}
		c := store.Certificate()
		if c.Leaf.Subject.CommonName != "leaf" || len(c.Certificate) != 2 {
			t.Errorf("%s: got %s in a chain of %d, want CN=leaf in a chain of 2", name, c.Leaf.Subject, len(c.Certificate))
		}
		if _, err := c.Leaf.Verify(x509.VerifyOptions{Roots: store.Roots(), CurrentTime: c.Leaf.NotBefore}); err != nil {
			t.Errorf("%s: got %v, want the certificate to be trusted", name, err)
		}
	}
}

func TestBadSettings(t *testing.T) {
	t.Chdir("testdata")
	for want, s := range map[string]Settings{
		"ssl.keystore.location missing": {KeystoreLocation: "missing"},
		"not a regular file":            {KeystoreLocation: "."},
		"want PEM, JKS or PKCS12":       {TruststoreLocation: "generate.sh"},
		"no private key":                {KeystoreLocation: "ca.pem"},
		"set ssl.key.password":          {KeystoreLocation: "encrypted.pem"},
		"check ssl.key.password":        {KeystoreLocation: "key.jks", KeystorePassword: "secret"},
		"or convert the key":            {KeystoreLocation: "3des.pem", KeyPassword: "wrong"},
		"wrong password":                {TruststoreLocation: "trust.jks", TruststorePassword: "wrong"},
		"password incorrect":            {KeystoreLocation: "openssl.p12", KeystorePassword: "wrong"},
		"must be set together":          {Key: "x"},
		"want only one":                 {TruststoreLocation: "ca.pem", TrustedCertificates: "x"},
	} {
		if _, err := Open(s); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want an error with %q", s, err, want)
		}
	}
}

func TestWatchKeepsTheLastGoodCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := pki.New(t)
		first, second := ca.Issue("first"), ca.Issue("second")
		store, err := Open(Settings{KeystoreLocation: first.File})
		if err != nil {
			t.Fatal(err)
		}
		go store.Watch(t.Context(), slog.New(slog.DiscardHandler))
		for i, step := range []struct {
			file   []byte
			name   string
			broken bool
		}{{second.PEM[:len(second.PEM)-50], "first", true}, {nil, "first", true}, {first.PEM, "first", false}, {second.PEM, "second", false}} {
			pki.Write(t, first.File, step.file)
			<-time.After(PollInterval)
			synctest.Wait()
			if got := store.Certificate().Leaf.Subject.CommonName; got != step.name || (store.Err() != nil) != step.broken {
				t.Errorf("step %d: got %s and error %v, want %s and broken=%v", i, got, store.Err(), step.name, step.broken)
			}
		}
	})
}

func FuzzDecodePEM(f *testing.F) {
	f.Add([]byte(oneLine(f, "testdata/pkcs8.pem")))
	f.Fuzz(func(t *testing.T, data []byte) { _, _ = decodePEM(data, new(string)) })
}
