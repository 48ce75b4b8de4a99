package clientconfig

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chancery.example/chancery.git/services/kafka/jaas"
)

// Login returns the SASL mechanism with its credentials, whatever the protocol is.
func (p Properties) Login() (sasl.Mechanism, error) {
	module, err := p.loginModule()
	if err != nil {
		return nil, err
	}
	user := p.User()
	password := cmp.Or(p.Get("sasl.password"), module.Options["password"])
	auth := scram.Auth{User: user, Pass: password, IsToken: strings.EqualFold(module.Options["tokenauth"], "true")}
	var mechanism sasl.Mechanism
	switch name := p.Get("sasl.mechanism", "sasl.mechanisms"); strings.ToUpper(name) {
	case "PLAIN":
		mechanism = plain.Auth{User: user, Pass: password}.AsMechanism()
	case "SCRAM-SHA-256":
		mechanism = auth.AsSha256Mechanism()
	case "SCRAM-SHA-512":
		mechanism = auth.AsSha512Mechanism()
	case "OAUTHBEARER":
		return p.oauth(module.Options)
	case "AWS_MSK_IAM":
		return mskLogin(module.Options)
	default:
		return nil, fmt.Errorf("sasl.mechanism is %.40q: expected PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or AWS_MSK_IAM", name)
	}
	if user == "" || password == "" {
		return nil, errors.New(`no user or no password: set sasl.username and sasl.password, or both in sasl.jaas.config, whose continued lines must end in \`)
	}
	return mechanism, nil
}

// User returns the name in the settings of a login with a password, or nothing.
func (p Properties) User() string {
	module, _ := p.loginModule() // Login reports it.
	return cmp.Or(p.Get("sasl.username"), module.Options["username"])
}

func (p Properties) loginModule() (jaas.Entry, error) {
	text := p.Get("sasl.jaas.config")
	if text == "" {
		return jaas.Entry{}, nil
	}
	module, err := jaas.Parse(strings.TrimSuffix(text, ";") + ";")
	if err != nil {
		return module, fmt.Errorf("sasl.jaas.config: %w", err)
	}
	return module, nil
}
