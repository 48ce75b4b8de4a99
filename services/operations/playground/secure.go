package playground

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"chancery.example/chancery.git/services/access/mtls"
	"chancery.example/chancery.git/services/access/mtls/certs"
)

// The users of a secure playground. PlainUser has no rights until an ACL grants them.
const (
	SuperUser = "admin"
	PlainUser = "alice"
)

// The files of a secure playground, relative to its directory.
const (
	secretsFile = "secrets/secrets.json"
	scramFile   = "secrets/scram-users"
	jwksFile    = "secrets/jwks.json"
	clientsDir  = "clients"
)

const (
	authorizerKey      = "authorizer.class.name"
	standardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
)

// tokenIssuer is the issuer and the audience of the OAuth tokens.
const tokenIssuer = "chancery-playground" //nolint:gosec // A name, not a credential.

// Secrets are generated at a secure playground's first start.
type Secrets struct {
	Passwords          map[string]string `json:"passwords"`
	DelegationTokenKey string            `json:"delegation_token_key"`
}

// Certificates returns where a secure playground keeps its certificates.
func Certificates(dir string) certs.Dir { return certs.Dir(filepath.Join(dir, "certs")) }

// ReadSecrets returns the secrets of a secure playground.
func ReadSecrets(dir string) (Secrets, error) {
	return readJSON[Secrets](filepath.Join(dir, secretsFile))
}

// prepareSecrets writes the credentials of a secure playground. A directory stays as open or secure as it was created: the first
// users and the quorum's URLs are part of the metadata.
func prepareSecrets(c Config) (Secrets, error) {
	s, err := ReadSecrets(c.Dir)
	_, noData := os.Stat(filepath.Join(c.Dir, "controller-1", "data"))
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return s, err
	case !c.Secure && err == nil, c.Secure && err != nil && noData == nil:
		return s, fmt.Errorf("%s was created with --secure=%t; start it the same way, or use another --data", c.Dir, !c.Secure)
	case !c.Secure:
		return s, nil
	case err != nil:
		s = Secrets{Passwords: map[string]string{SuperUser: rand.Text(), PlainUser: rand.Text()}, DelegationTokenKey: rand.Text()}
	}
	files := s.clientFiles(Certificates(c.Dir))
	files[secretsFile], err = json.Marshal(s)
	if err != nil {
		return s, err
	}
	if err := addTokens(files); err != nil {
		return s, fmt.Errorf("sign OAuth tokens: %w", err)
	}
	for name, data := range files {
		path := filepath.Join(c.Dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, data, 0o600)); err != nil {
			return s, err
		}
	}
	return s, Certificates(c.Dir).Issue(certs.Options{Clients: []string{SuperUser, PlainUser}})
}

// clientFiles returns each user's settings for Java and librdkafka clients, and the accounts behind them.
func (s Secrets) clientFiles(pki certs.Dir) map[string][]byte {
	files := map[string][]byte{}
	for user, password := range s.Passwords {
		for _, mechanism := range []string{"SCRAM-SHA-256", "SCRAM-SHA-512"} {
			files[scramFile] = fmt.Appendf(files[scramFile], "%s=[name=%s,password=%s]\n", mechanism, user, password)
		}
		base := filepath.Join(clientsDir, user)
		files[base+".properties"] = encodeProperties(map[string]string{
			"security.protocol": "SASL_SSL", "ssl.truststore.type": "PEM", "ssl.truststore.location": pki.CA(),
			"sasl.mechanism":   "SCRAM-SHA-512",
			"sasl.jaas.config": loginModule("scram.Scram", fmt.Sprintf(" username=%q password=%q", user, password)),
		})
		files[base+"-mtls.properties"] = encodeProperties(map[string]string{
			"security.protocol": "SSL", "ssl.truststore.type": "PEM", "ssl.truststore.location": pki.CA(),
			"ssl.keystore.type": "PEM", "ssl.keystore.location": pki.Client(user),
		})
		// These files have no escapes.
		const librdkafka = "sasl.mechanism=SCRAM-SHA-512\nsasl.password=%s\nsasl.username=%s\nsecurity.protocol=SASL_SSL\nssl.ca.location=%s\n"
		files[base+"-librdkafka.conf"] = fmt.Appendf(nil, generatedHeader+librdkafka, password, user, pki.CA())
	}
	return files
}

func loginModule(name, options string) string {
	return "org.apache.kafka.common.security." + name + "LoginModule required" + options + ";"
}

// addTokens adds an OAuth token for each user, and the key set that verifies them. The signing key is discarded.
func addTokens(files map[string][]byte) error {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	key := jose.JSONWebKey{Key: private, KeyID: tokenIssuer, Algorithm: string(jose.ES256), Use: "sig"}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil)
	if err != nil {
		return err
	}
	for _, user := range []string{SuperUser, PlainUser} {
		token, err := jwt.Signed(signer).Claims(jwt.Claims{
			Subject: user, Issuer: tokenIssuer, Audience: jwt.Audience{tokenIssuer},
			IssuedAt: jwt.NewNumericDate(time.Now()), Expiry: jwt.NewNumericDate(time.Now().Add(certs.DefaultValidity)),
		}).Serialize()
		if err != nil {
			return err
		}
		files[filepath.Join(clientsDir, user+".jwt")] = []byte(token)
	}
	files[jwksFile], err = json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{key.Public()}})
	return err
}

func plainAccountsKey(listener string) string {
	return "listener.name." + listener + ".plain.sasl.jaas.config"
}

// secureProperties returns a process's security settings. Only those with a Kafka listener get the clients' secrets.
func secureProperties(c Config, p *processPlan) map[string]string {
	if !c.Secure {
		return nil
	}
	pki := Certificates(c.Dir)
	properties := map[string]string{
		"cluster.ssl.keystore.location":   pki.Role(mtls.Role(p.service)),
		"cluster.ssl.truststore.location": pki.CA(),
		authorizerKey:                     standardAuthorizer,
		"super.users":                     "User:" + SuperUser,
	}
	listener := "sasl_ssl"
	switch p.service {
	case serviceGateway:
		properties["listeners"] = "SASL_SSL://" + p.addresses[addressKafka] + ",SSL://" + p.addresses[addressKafkaMTLS]
		properties["listener.name.ssl.ssl.client.auth"] = "required"
		properties["ssl.principal.mapping.rules"] = "RULE:^CN=([^,]+)$/$1/,DEFAULT"
	case serviceController:
		listener = "controller"
		properties["listener.security.protocol.map"] = "CONTROLLER:SASL_SSL"
		properties["scram.bootstrap.users.file"] = filepath.Join(c.Dir, scramFile)
	default:
		return properties
	}
	accounts := fmt.Sprintf(" user_%s=%q user_%s=%q", SuperUser, c.secrets.Passwords[SuperUser], PlainUser, c.secrets.Passwords[PlainUser])
	properties[plainAccountsKey(listener)] = loginModule("plain.Plain", accounts)
	maps.Copy(properties, map[string]string{
		"ssl.keystore.location":              pki.Listener(),
		"ssl.truststore.location":            pki.CA(),
		"sasl.enabled.mechanisms":            "SCRAM-SHA-512,SCRAM-SHA-256,PLAIN,OAUTHBEARER",
		"sasl.oauthbearer.jwks.endpoint.url": (&url.URL{Scheme: "file", Path: filepath.Join(c.Dir, jwksFile)}).String(),
		"sasl.oauthbearer.expected.issuer":   tokenIssuer,
		"sasl.oauthbearer.expected.audience": tokenIssuer,
		"delegation.token.secret.key":        c.secrets.DelegationTokenKey,
	})
	return properties
}
