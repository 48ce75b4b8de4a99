//go:build jvm

package jvm

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"chancery.example/chancery.git/services/access/oauth"
	"chancery.example/chancery.git/services/access/tlsconfig"
	"chancery.example/chancery.git/services/kafka/configdef"
	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/pki"
)

// TestStoresMeanTheSameAsToKafka uses each file as a key store and as a trust store. Chancery may read keys that Kafka cannot, but
// it must serve the same chain and trust the same certificates.
func TestStoresMeanTheSameAsToKafka(t *testing.T) {
	t.Setenv("JAVA_TOOL_OPTIONS", "--add-exports=java.base/sun.security.tools.keytool=ALL-UNNAMED")
	w := workshop{t, installTools(t), t.TempDir()}
	w.certificates()
	w.pemFiles()
	w.openSSLStores()
	w.keytoolStores()

	properties := map[string]string{"ssl.client.auth": "requested"}
	addresses := map[string]string{}
	wanted := map[string]string{}
	var listeners, protocols []string
	for _, file := range glob(t, w.dir, "*") {
		if storeType(file) == "" {
			continue
		}
		for _, use := range []string{"keystore", "truststore"} {
			name := filepath.Base(file) + " as " + use
			settings := storeSettings(file, use)
			want, loads := kafkaOffers(w, settings)
			_, err := tlsconfig.Open(tlsconfig.SettingsOf(func(key string) string { return settings[key] }))
			switch {
			case want == "" && err == nil && loads && use == "truststore":
				t.Errorf("%s: got trusted certificates, want none, as in Kafka", name)
			case want == "" && err == nil:
				t.Logf("only Chancery reads %s", name)
			case want != "" && err != nil:
				t.Errorf("%s: got %v, want as in Kafka: %s", name, err, want)
			case want != "":
				listener := fmt.Sprint("s", len(listeners))
				addresses[name] = testkit.FreeAddress(t)
				wanted[name] = want
				listeners = append(listeners, listener+"://"+addresses[name])
				protocols = append(protocols, listener+":SSL")
				for key, value := range settings {
					properties["listener.name."+listener+"."+key] = value
				}
			}
		}
	}
	properties["listeners"] = strings.Join(listeners, ",")
	properties["listener.security.protocol.map"] = strings.Join(protocols, ",")
	testkit.StartAll(t, testkit.AllOptions{Properties: properties})
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		if got := offered(addresses[name]); got != wanted[name] {
			t.Errorf("%s: got %s, want as in Kafka: %s", name, got, wanted[name])
		}
	}
	t.Logf("compared %d uses of stores", len(wanted))
	if len(wanted) < 120 {
		t.Errorf("Kafka took %d uses of stores, want at least 120", len(wanted))
	}
}

// storeSettings use a file for one store, and a plain PEM file for the other. The file's name says which passwords it has.
func storeSettings(file, use string) map[string]string {
	dir, name := filepath.Split(file)
	settings := map[string]string{
		"ssl.keystore.type": "PEM", "ssl.keystore.location": dir + "p256.pem", "ssl.truststore.type": "PEM", "ssl.truststore.location": dir + "clients.crt",
	}
	settings["ssl."+use+".type"] = storeType(file)
	settings["ssl."+use+".location"] = file
	switch password := "ssl." + use + ".password"; {
	case storeType(file) == "PEM":
	case strings.HasPrefix(name, "nopass"):
		settings[password] = ""
	case strings.HasPrefix(name, "unicode"):
		settings[password] = "pässwört"
	default:
		settings[password] = "secret"
	}
	if strings.HasPrefix(name, "keypass") && use == "keystore" {
		settings["ssl.key.password"] = "key-secret"
	}
	return settings
}

// kafkaOffers returns what offered sees of Kafka with these settings, and whether Kafka loads the stores.
func kafkaOffers(w workshop, settings map[string]string) (offer string, loads bool) {
	args := []string{"serve"}
	for key, value := range settings {
		args = append(args, key+"="+value)
	}
	_, address, serves := strings.Cut(w.k.run(w.t, "", "Stores", args...).output, "serving 127.0.0.1:")
	if !serves {
		return "", false
	}
	return offered("127.0.0.1:" + strings.TrimSpace(address)), true
}

// offered returns the chain that a server sends and the certificates that it trusts; empty if it lacks either.
func offered(address string) string {
	var chain, trusted []string
	c, err := tls.Dial("tcp", address, &tls.Config{
		InsecureSkipVerify: true, //nolint:gosec // The test compares the chain itself.
		GetClientCertificate: func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			for _, subject := range request.AcceptableCAs {
				var name pkix.RDNSequence
				if _, err := asn1.Unmarshal(subject, &name); err != nil {
					return nil, err
				}
				trusted = append(trusted, name.String())
			}
			return new(tls.Certificate), nil
		},
	})
	if err != nil {
		return ""
	}
	defer c.Close()
	for _, certificate := range c.ConnectionState().PeerCertificates {
		chain = append(chain, fmt.Sprintf("%s#%x", certificate.Subject, certificate.SerialNumber))
	}
	slices.Sort(trusted)
	if len(trusted) == 0 {
		return ""
	}
	return fmt.Sprintf("serves %v and trusts %v", chain, slices.Compact(trusted))
}

func TestKeySetsMeanTheSameAsToKafka(t *testing.T) {
	k := installTools(t)
	now := time.Now()
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	signer, _ := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: jose.JSONWebKey{Key: private, KeyID: "k"}}, nil)
	token, _ := jwt.Signed(signer).Claims(map[string]any{"sub": "a", "iss": "i", "aud": "k", "iat": now.Unix(), "exp": now.Unix() + 3600}).Serialize()
	modulus := private.N.Bytes()
	key := func(n, more string) string {
		return fmt.Sprintf(`{"kty":"RSA","kid":"k","e":"AQAB","n":%q%s}`, n, more)
	}
	with := func(more string) string { return key(base64.RawURLEncoding.EncodeToString(modulus), more) }
	for i, keys := range []string{
		with(""), key(base64.URLEncoding.EncodeToString(modulus), ""), key(base64.StdEncoding.EncodeToString(append([]byte{0}, modulus...)), ""),
		with(`,"x5t":"ab="`), with(`,"x5t#S256":"00ff"`), with(`,"x5c":[]`), with(`,"x5u":":"`), with(`,"use":null`), with(`,"issuer":{}`),
		with(`,"use":"enc"`), with(`,"key_ops":["verify"]`), with(`,"key_ops":["encrypt"]`), with(`,"alg":"RS512"`), with(`,"alg":"RSA"`),
		with(`,"alg":"RS512"`) + "," + with(`,"alg":"PS256"`), with(`,"alg":"RS512"`) + "," + with(`,"alg":"RS256"`),
		with(`,"alg":"RS512"`) + `,{"kty":"new"}`,
	} {
		set := `{"keys":[` + keys + "]}"
		path := filepath.Join(t.TempDir(), "jwks.json")
		pki.Write(t, path, []byte(set))
		v, err := oauth.New(configdef.NewNode(map[string]string{
			"sasl.oauthbearer.jwks.endpoint.url": "file:" + path, "sasl.oauthbearer.expected.audience": "k", "sasl.oauthbearer.expected.issuer": "i",
		}), tlsconfig.Settings{})
		if err == nil {
			go v.Run(t.Context(), slog.New(slog.DiscardHandler))
			_, err = v.Validate(token, now)
		}
		if kafka := k.run(t, "", "Stores", "verify", set, token); (err == nil) != (kafka.exit == 0) {
			t.Errorf("key set %d: got %v, want as in Kafka: exit code %d %.300s", i, err, kafka.exit, kafka.output)
		}
	}
}
