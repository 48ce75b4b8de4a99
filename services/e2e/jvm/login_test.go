//go:build jvm

package jvm

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/pki"
)

func TestToolsLogIn(t *testing.T) {
	l := testkit.NewLogins(t)
	k := installTools(t)
	testkit.StartAll(t, testkit.AllOptions{Properties: l.Properties})
	file := func(lines ...string) string {
		path := filepath.Join(t.TempDir(), "file")
		pki.Write(t, path, []byte(strings.Join(lines, "\n")))
		return path
	}
	bearer := "file://" + file(l.CA.Token(testkit.User, nil))
	t.Setenv("JAVA_TOOL_OPTIONS", "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls="+bearer)
	trust := "ssl.truststore.type=PEM\nssl.truststore.location=" + l.CA.File
	sasl := func(mechanism, module, user, password string, token bool) []string {
		return []string{"--bootstrap-server", l.SASL, "--command-config", file(trust, "security.protocol=SASL_SSL", "sasl.mechanism="+mechanism,
			fmt.Sprintf("sasl.jaas.config=org.apache.kafka.common.security.%sLoginModule required username=%q password=%q tokenauth=%v;", module, user, password, token))}
	}
	logins := map[string][]string{
		"plain":     sasl("PLAIN", "plain.Plain", testkit.User, testkit.Password, false),
		"scram-256": sasl("SCRAM-SHA-256", "scram.Scram", "bob", "bob-secret", false),
		"scram-512": sasl("SCRAM-SHA-512", "scram.Scram", testkit.User, testkit.Password, false),
		"mutual-tls": {"--bootstrap-server", l.MutualTLS, "--command-config",
			file(trust, "security.protocol=SSL", "ssl.keystore.type=PEM", "ssl.keystore.location="+l.Client.File)},
		"oauth": {"--bootstrap-server", l.SASL, "--command-config",
			file(trust, "security.protocol=SASL_SSL", "sasl.mechanism=OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url="+bearer,
				"sasl.login.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler",
				"sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;")},
	}
	run := func(login, tool, args string) result {
		t.Helper()
		return k.run(t, "hello\n", tool, append(strings.Fields(args), logins[login]...)...)
	}

	run("scram-256", topicsTool, "--list").failed().says("invalid credentials")
	run("plain", configsTool, "--alter --entity-type users --entity-name bob --add-config SCRAM-SHA-256=[password=bob-secret]").ok()
	const tokenRow = `(\S{22})\s+(\S{88})\s+User:alice` //nolint:gosec // A pattern, not a credential.
	token := regexp.MustCompile(tokenRow).FindStringSubmatch(
		run("mutual-tls", tokensTool, "--create --max-life-time-period -1 --renewer-principal User:bob").ok().says(tokenRow).output)
	logins["token"] = sasl("SCRAM-SHA-256", "scram.Scram", token[1], token[2], true)
	run("oauth", tokensTool, "--describe --owner-principal User:alice").ok().says(tokenRow)
	run("scram-256", tokensTool, "--renew --renew-time-period -1 --hmac "+token[2]).ok()

	for login := range logins {
		run(login, topicsTool, "--create --topic "+login).ok()
		run(login, consoleProducerTool, "--topic "+login).ok()
		run(login, consoleConsumerTool, "--from-beginning --max-messages 1 --topic "+login).ok().says("^hello$")
	}
	// Seven seconds span two re-authentications; without retries, a dropped connection loses records.
	run("token", producerPerfTool, "--topic token --num-records 700 --throughput 100 --record-size 1000 --command-property retries=0").
		ok().says("^700 records sent").never("Exception")
	k.run(t, "", "org.apache.kafka.tools.MetadataQuorumCommand", "--bootstrap-controller", l.Controller, "--command-config", logins["scram-512"][3],
		"describe", "--status").ok().says("LeaderId")

	run("plain", tokensTool, "--expire --expiry-time-period -1 --hmac "+token[2]).ok()
	run("token", topicsTool, "--list").failed().says("invalid credentials")
}
