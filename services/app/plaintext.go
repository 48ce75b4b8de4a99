package app

import (
	"errors"
	"fmt"
	"strings"

	"chancery.example/chancery.git/services/kafka/configdef"
)

// plaintextMode is the value of cluster.ssl.mode by which an operator asks for no TLS between services.
const plaintextMode = "plaintext"

func hasAuthorizer(n *configdef.Node) bool { return configdef.AuthorizerClassName.Of(n) != "" }

func hasCertificates(n *configdef.Node) bool {
	return configdef.ClusterSSLKeystoreLocation.Of(n) != "" || configdef.ClusterSSLTruststoreLocation.Of(n) != ""
}

// checkPlaintext refuses a file with the authorizer whose process would serve or call other services in plaintext, unless it asks
// for that. Loopback is no exception, because every account of the machine reaches it.
// Only the file counts, so that a check of the file gives the same answer as a start.
func checkPlaintext(t Target, n *configdef.Node) error {
	isAsked := configdef.ClusterSSLMode.Of(n) == plaintextMode
	if isAsked && hasCertificates(n) {
		return errors.New("cluster.ssl.mode=plaintext would leave the certificates unused; " +
			"remove cluster.ssl.keystore.location and cluster.ssl.truststore.location, or set the mode to allow, prefer or require")
	}
	if t == All || !hasAuthorizer(n) || isAsked || hasCertificates(n) {
		return nil
	}
	for _, key := range internalAddressKeys(t) {
		for _, entry := range configdef.SplitList(n.Static(key)) {
			if entry != "" && !strings.HasPrefix(entry, "unix:") {
				return fmt.Errorf("authorizer.class.name is set, but %s has %s, where anyone could bypass logins and ACLs in plaintext. "+
					"Set cluster.ssl.keystore.location and cluster.ssl.truststore.location to files from 'chancery certs' (docs/production/by-hand.md), "+
					"or set cluster.ssl.mode=plaintext if a service mesh or a firewall admits only the services", key, entry)
			}
		}
	}
	return nil
}

// internalAddressKeys are the keys with the addresses at which a service meets the others.
func internalAddressKeys(t Target) []string {
	keys := []string{"controller.quorum.bootstrap.servers"}
	if t != Gateway {
		keys = append(keys, "grpc.listeners", "advertised.grpc.listeners")
	}
	if t == Controllerd {
		keys = append(keys, "controller.quorum.listener", "controller.quorum.voters")
	}
	return keys
}
