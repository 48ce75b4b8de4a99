package onboard

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"

	"chancery.example/chancery.git/services/base/certchain"
	"chancery.example/chancery.git/services/base/properties"
	"chancery.example/chancery.git/services/extensions/report"
	"chancery.example/chancery.git/services/kafka/tenant"
)

// Client is all that a client needs to log in.
type Client struct {
	Tenant    string   `json:"tenant"`
	Listener  string   `json:"listener"`
	Bootstrap []string `json:"bootstrap_servers"`
	Protocol  string   `json:"security_protocol"`
	Mechanism string   `json:"sasl_mechanism"`
	Username  string   `json:"username"`
	Password  string   `json:"password"`
	// CA is in PEM. It is empty without TLS, and if the system's CAs suffice.
	CA string `json:"ca,omitempty"`
}

// newClient takes each gateway's row for one listener.
func newClient(listeners []report.Listener, r Request) (c Client, warnings []string) {
	first := listeners[0]
	c = Client{
		Tenant: r.Tenant, Listener: first.Name, Protocol: first.Protocol, Mechanism: scramOf(first),
		Username: tenant.LoginName(r.Tenant, r.User), Password: r.Password,
	}
	for _, l := range listeners {
		if !slices.Contains(c.Bootstrap, l.Address) {
			c.Bootstrap = append(c.Bootstrap, l.Address)
		}
	}
	if !hasTLS(first) {
		return c, nil
	}
	ca, known := privateRoots(listeners, r.Roots)
	c.CA = ca
	if !known {
		warnings = append(warnings, "the CA of listener "+first.Name+" is in none of the trust stores, so add it to the clients' settings")
	}
	if first.NeedsCertificate {
		warnings = append(warnings, "listener "+first.Name+" requires a client certificate, so add one to the clients' settings")
	}
	return c, warnings
}

// privateRoots returns the CAs of the listeners' certificates, and whether all are known. It leaves out public ones, because the next
// certificate may come from another.
func privateRoots(listeners []report.Listener, trusted *x509.CertPool) (pem string, known bool) {
	public, _ := x509.SystemCertPool() // Without it, no CA counts as public.
	known = true
	for _, l := range listeners {
		if certchain.LeadsTo(l.Chain, public) {
			continue
		}
		root := certchain.Root(certchain.Complete(l.Chain, trusted))
		if root == "" {
			known = false
		}
		if !strings.Contains(pem, root) {
			pem += root
		}
	}
	return pem, known
}

func (c Client) commonProperties() string {
	return fmt.Sprintf("bootstrap.servers=%s\nsecurity.protocol=%s\nsasl.mechanism=%s\n", strings.Join(c.Bootstrap, ","), c.Protocol, c.Mechanism)
}

// Java returns a client.properties, which needs no other file.
func (c Client) Java() string {
	const module = `org.apache.kafka.common.security.scram.ScramLoginModule required username="%s" password="%s";`
	password := strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(c.Password)
	text := c.commonProperties() + properties.Line("sasl.jaas.config", fmt.Sprintf(module, c.Username, password))
	if c.CA != "" {
		text += properties.Line("ssl.truststore.type", "PEM")
		text += properties.Line("ssl.truststore.certificates", strings.TrimSpace(c.CA))
	}
	return text
}

// CAFile is the usual name of the file for Librdkafka.
func (c Client) CAFile() string { return c.Tenant + "-ca.pem" }

// Librdkafka returns the settings for librdkafka. Its files have no escapes and no values of several lines, so a CA needs its own file.
func (c Client) Librdkafka(caFile string) string {
	text := c.commonProperties() + "sasl.username=" + c.Username + "\nsasl.password=" + c.Password + "\n"
	if c.CA != "" {
		text += "ssl.ca.location=" + caFile + "\n"
	}
	return text
}
