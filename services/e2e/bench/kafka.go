package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"chancery.example/chancery.git/services/testkit/ports"
)

// kafkaProperties are those of one node that is broker and controller, with its two ports and its directory to be filled in.
const kafkaProperties = `process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://127.0.0.1:%d,CONTROLLER://127.0.0.1:%[2]d
controller.listener.names=CONTROLLER
controller.quorum.voters=1@127.0.0.1:%[2]d
log.dirs=%s
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
`

// startKafka starts Apache Kafka with the heap and the collector of its own start script, and waits until it answers.
func (c *cluster) startKafka(ctx context.Context, o options, settings []string) error {
	port, err := ports.FreeRun(2)
	if err != nil {
		return err
	}
	file := filepath.Join(c.dir, "server.properties")
	if err := os.WriteFile(file, []byte(fmt.Sprintf(kafkaProperties, port, port+1, filepath.Join(c.dir, "data"))+strings.Join(settings, "\n")), 0o600); err != nil {
		return err
	}
	java := func(args ...string) *exec.Cmd {
		jvm := []string{"-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35", "-cp", filepath.Join(o.kafkaJars, "*")}
		return exec.CommandContext(ctx, "java", append(jvm, args...)...)
	}
	if out, err := java("kafka.tools.StorageTool", "format", "--cluster-id", "YmVuY2gtYXBhY2hlLWthZg", "--config", file).CombinedOutput(); err != nil {
		return fmt.Errorf("format Apache Kafka's directory: %w: %s", err, out)
	}
	c.bootstrap = []string{hostPort(loopback, port)}
	server := java("kafka.Kafka", file)
	server.Stderr = os.Stderr
	if err := c.spawn(server); err != nil {
		return err
	}
	return awaitBrokers(ctx, c.target, c.nodes)
}
