package playground

import (
	"fmt"
	"path/filepath"
	"strings"
)

// addressKafkaTenants is the key of a gateway's listener that tenants share.
const addressKafkaTenants = "kafka-tenants"

func (l *layout) serveTenants(gateways ...processPlan) {
	if !l.Tenants {
		return
	}
	for _, p := range gateways {
		p.addresses[addressKafkaTenants] = l.nextAddress()
	}
}

// addTenantListener also turns ACLs on, so that tenants can use them. Unless the playground is secure, the operator needs no login.
func addTenantListener(c Config, p *processPlan) {
	if !c.Tenants {
		return
	}
	protocol := "SASL_SSL"
	if !c.Secure {
		protocol = "SASL_PLAINTEXT"
		p.properties[authorizerKey] = standardAuthorizer
		p.properties["super.users"] = "User:ANONYMOUS"
	}
	if p.service != serviceGateway {
		return
	}
	p.addListener("TENANTS", protocol, p.addresses[addressKafkaTenants])
	p.properties["tenant.listener.names"] = "TENANTS"
	p.properties["listener.name.tenants.sasl.enabled.mechanisms"] = "SCRAM-SHA-512,SCRAM-SHA-256"
}

// tenantLines say where tenants connect, and how to create one.
func (s *supervisor) tenantLines() string {
	if !s.config.Tenants {
		return ""
	}
	operator := "-b " + s.addresses(addressKafka)[0]
	if s.config.Secure {
		operator += " --command-config " + filepath.Join(s.config.Dir, clientsDir, SuperUser+".properties")
	}
	return fmt.Sprintf("Tenants connect to %s. Create one with: chancery tenants create acme --user admin %s > acme.properties\n",
		strings.Join(s.addresses(addressKafkaTenants), ","), operator)
}
