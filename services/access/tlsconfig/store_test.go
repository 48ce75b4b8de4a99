package tlsconfig

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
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
		"JCEKS":               {KeystoreLocation: "both.jceks", KeystorePassword: "secret", TruststoreLocation: "both.jceks", TruststorePassword: "secret"},
		"RC2, and no MAC":     {KeystoreLocation: "legacy.p12", KeystorePassword: "secret", TruststoreLocation: "cacerts.p12", TruststorePassword: "changeit"},
		"odd CAs in a bundle": {KeystoreLocation: "pkcs8.pem", TruststoreLocation: "bundle.pem"},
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
		"ssl.keystore.location missing":      {KeystoreLocation: "missing"},
		"not a regular file":                 {KeystoreLocation: "."},
		"expected PEM, JKS, JCEKS or PKCS12": {TruststoreLocation: "generate.sh"},
		"no private key":                     {KeystoreLocation: "ca.pem"},
		"set ssl.key.password":               {KeystoreLocation: "encrypted.pem"},
		"check ssl.key.password":             {KeystoreLocation: "key.jks", KeystorePassword: "secret"},
		"wrong password; check":              {KeystoreLocation: "3des.pem", KeyPassword: "wrong"},
		"wrong password":                     {TruststoreLocation: "trust.jks", TruststorePassword: "wrong"},
		"damaged PKCS12 file":                {KeystoreLocation: "openssl.p12", KeystorePassword: "wrong"},
		"must be set together":               {Key: "x"},
		"expected only one":                  {TruststoreLocation: "ca.pem", TrustedCertificates: "x"},
	} {
		if _, err := Open(s); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want an error with %q", s, err, want)
		}
	}
}

func TestWatchKeepsTheLastGoodCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := pki.New(t)
		first := ca.Issue("first")
		second := ca.Issue("second")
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
			time.Sleep(PollInterval)
			synctest.Wait()
			if got := store.Certificate().Leaf.Subject.CommonName; got != step.name || (store.Err() != nil) != step.broken {
				t.Errorf("step %d: got %s and error %v, want %s and broken=%v", i, got, store.Err(), step.name, step.broken)
			}
		}
	})
}

func mustOpen(t *testing.T, s Settings) *Store {
	t.Helper()
	store, err := Open(s)
	if err != nil {
		t.Fatal(err)
	}
	return store
}

func TestWhatIsNotTrustedIsLogged(t *testing.T) {
	t.Chdir("testdata")
	for file, c := range map[string]struct {
		trusted []string
		logged  string
	}{
		"openssl.p12": {[]string{"leaf"}, `\"CN=ca\" is not marked as trusted`},
		"key.jks":     {[]string{"leaf"}, `\"CN=ca\" is not marked as trusted`},
		"both.jceks":  {[]string{"ca", "leaf"}, "a symmetric key"},
		"bundle.pem":  {[]string{"ca", "negative"}, "(CN=brainpool): x509: unsupported elliptic curve"},
	} {
		store := mustOpen(t, Settings{TruststoreLocation: file, TruststorePassword: "secret"})
		log := new(strings.Builder)
		trusted, _, _ := decodeTruststore(store.trust.Load().file, "secret")
		var names []string
		for _, c := range trusted {
			names = append(names, c.Subject.CommonName)
		}
		store.LogSkipped(slog.New(slog.NewTextHandler(log, nil)))
		slices.Sort(names)
		if !slices.Equal(names, c.trusted) || !strings.Contains(log.String(), c.logged) {
			t.Errorf("%s: got %v and the log %s, want %v and %s", file, names, log, c.trusted, c.logged)
		}
	}
}

func TestKeyFollowsTheClientsPreference(t *testing.T) {
	store := mustOpen(t, Settings{KeystoreLocation: "testdata/two-keys.p12", KeystorePassword: "secret"})
	for want, schemes := range map[x509.PublicKeyAlgorithm][]tls.SignatureScheme{
		x509.RSA: {tls.Ed25519, tls.PSSWithSHA256, tls.ECDSAWithP256AndSHA256}, x509.ECDSA: {tls.ECDSAWithP256AndSHA256, tls.PSSWithSHA256},
	} {
		c, err := store.CertificateFor(&tls.ClientHelloInfo{ServerName: "other", SupportedVersions: []uint16{tls.VersionTLS13}, SignatureSchemes: schemes})
		if err != nil || c.Leaf.PublicKeyAlgorithm != want {
			t.Errorf("%v: got %s and the error %v, want %s", schemes, c.Leaf.PublicKeyAlgorithm, err, want)
		}
	}
}

func TestExpiredRenewalIsRefusedButTheTrustStoreApplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		oldCA := pki.New(t)
		expired := oldCA.Issue("expired")
		time.Sleep(48 * time.Hour)
		ca := pki.New(t)
		current := ca.Issue("current")
		store := mustOpen(t, Settings{KeystoreLocation: current.File, TruststoreLocation: oldCA.File})
		pki.Write(t, current.File, expired.PEM)
		if err := os.Rename(ca.File, oldCA.File); err != nil {
			t.Fatal(err)
		}
		store.Reload(slog.New(slog.DiscardHandler))
		if got := store.Certificate().Leaf.Subject.CommonName; got != "current" || store.Err() == nil || !store.Roots().Equal(ca.Pool) {
			t.Errorf("got %s, the error %v, the new CA: %v; want current, an error and the new CA", got, store.Err(), store.Roots().Equal(ca.Pool))
		}
	})
}

func TestBER(t *testing.T) {
	// A sequence without a length, of an octet string in two pieces and of an integer with a needlessly long length.
	got, rest, err := readBER([]byte("\x30\x80\x24\x80\x04\x01a\x04\x01b\x00\x00\x02\x82\x00\x01\x07\x00\x00!"), maxBERDepth)
	want, _ := asn1.Marshal(struct {
		Octets []byte
		Number int
	}{[]byte("ab"), 7})
	if err != nil || !bytes.Equal(got.FullBytes, want) || string(rest) != "!" {
		t.Errorf("got %x, the rest %q and the error %v; want %x and !", got.FullBytes, rest, err, want)
	}
}

func FuzzDecode(f *testing.F) {
	files, _ := filepath.Glob("testdata/*")
	for _, file := range files {
		if data, err := os.ReadFile(file); err == nil {
			f.Add(data)
		}
	}
	// Without a store password no integrity check stands between the fuzzer and the parsers.
	f.Fuzz(func(_ *testing.T, data []byte) {
		_, _, _ = decodeKeystore(data, "", "key-secret")
		_, _, _ = decodeTruststore(data, "")
	})
}
