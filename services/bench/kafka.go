package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"chancery.example/chancery.git/services/access/mtls/certs"
	"chancery.example/chancery.git/services/testkit/ports"
)

// kafkaPorts is how many ports a node has: for clients, for other brokers and for its controller.
const kafkaPorts = 3

// kafkaSecurity is what a secure playground has: TLS and SCRAM for clients, mutual TLS between nodes, an authorizer, and the cipher that Go
// chooses. Its arguments are the key store, the trust store and the user.
const kafkaSecurity = `listener.security.protocol.map=CLIENT:SASL_SSL,BROKER:SSL,CONTROLLER:SSL
ssl.keystore.type=PEM
ssl.keystore.location=%s
ssl.truststore.type=PEM
ssl.truststore.location=%s
ssl.cipher.suites=TLS_AES_128_GCM_SHA256
ssl.client.auth=required
ssl.principal.mapping.rules=RULE:^.*$/node/
sasl.enabled.mechanisms=SCRAM-SHA-512
listener.name.client.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:node;User:%s`

const kafkaWithoutSecurity = "listener.security.protocol.map=CLIENT:PLAINTEXT,BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT"

// kafkaProperties are those of a node, counted from 0. Each is a controller too, as each of init's three machines has one.
func kafkaProperties(node, nodes, firstPort int, dir string) []string {
	address := func(node, listener int) string { return hostPort(loopback, firstPort+node*kafkaPorts+listener) }
	listeners := "CLIENT://" + address(node, 0) + ",BROKER://" + address(node, 1) + ",CONTROLLER://" + address(node, 2)
	var voters []string
	for voter := range nodes {
		voters = append(voters, fmt.Sprint(voter+1, "@", address(voter, 2)))
	}
	return []string{
		"process.roles=broker,controller", fmt.Sprint("node.id=", node+1), "listeners=" + listeners, "log.dirs=" + dir,
		"inter.broker.listener.name=BROKER", "controller.listener.names=CONTROLLER", "controller.quorum.voters=" + strings.Join(voters, ","),
		"controlled.shutdown.enable=false", // At the end, the last nodes would wait for a quorum that has stopped.
		fmt.Sprint("offsets.topic.replication.factor=", nodes),
		fmt.Sprint("transaction.state.log.replication.factor=", nodes), fmt.Sprint("transaction.state.log.min.isr=", min(nodes, 2)),
		fmt.Sprint("share.coordinator.state.topic.replication.factor=", nodes), fmt.Sprint("share.coordinator.state.topic.min.isr=", min(nodes, 2)),
	}
}

// startKafka starts Apache Kafka with the heap and the collector of its own start script.
func (c *deployment) startKafka(ctx context.Context, o options, settings []string) error {
	port, err := ports.FreeRun(c.nodes * kafkaPorts)
	if err != nil {
		return err
	}
	java := func(args ...string) *exec.Cmd {
		jvm := []string{"-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35", "-cp", filepath.Join(o.kafkaJars, "*")}
		return exec.CommandContext(ctx, "java", append(jvm, args...)...)
	}
	security := kafkaWithoutSecurity
	format := []string{"kafka.tools.StorageTool", "format", "--cluster-id", "YmVuY2gtYXBhY2hlLWthZg"}
	if c.secure {
		pki := certificatesIn(c.dir)
		password := rand.Text()
		if err := pki.Issue(certs.Options{}); err != nil {
			return err
		}
		if err := c.logInWith(pki, password); err != nil {
			return err
		}
		security = fmt.Sprintf(kafkaSecurity, pki.Listener(), pki.CA(), user)
		format = append(format, "--add-scram", fmt.Sprintf("SCRAM-SHA-512=[name=%s,password=%s]", user, password))
	}
	var formats errgroup.Group
	files := make([]string, c.nodes)
	for node := range files {
		dir := filepath.Join(c.dir, fmt.Sprint("node-", node+1))
		files[node] = dir + ".properties"
		properties := slices.Concat(kafkaProperties(node, c.nodes, port, dir), []string{security}, settings)
		if node == 0 && o.linkToKafka != nil {
			linked := o.linkToKafka(hostPort(loopback, port+1))
			properties = append(properties, "advertised.listeners=CLIENT://"+hostPort(loopback, port)+",BROKER://"+linked)
		}
		formats.Go(func() error {
			if err := os.WriteFile(files[node], []byte(strings.Join(properties, "\n")), 0o600); err != nil {
				return err
			}
			if out, err := java(slices.Concat(format, []string{"--config", files[node]})...).CombinedOutput(); err != nil {
				return fmt.Errorf("format %s: %w: %s", dir, err, out)
			}
			return nil
		})
	}
	if err := formats.Wait(); err != nil {
		return err
	}
	for node, file := range files {
		server := java("kafka.Kafka", file)
		server.Stderr = os.Stderr
		if err := c.spawnOn(file, server); err != nil {
			return err
		}
		c.bootstrap = append(c.bootstrap, hostPort(loopback, port+node*kafkaPorts))
	}
	return nil
}
