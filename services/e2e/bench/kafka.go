package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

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
func startKafka(ctx context.Context, o options, dir string) (*cluster, error) {
	port, err := ports.FreeRun(2)
	if err != nil {
		return nil, err
	}
	file := dir + ".properties"
	if err := os.WriteFile(file, []byte(fmt.Sprintf(kafkaProperties, port, port+1, dir)+strings.Join(benchSettings, "\n")), 0o600); err != nil {
		return nil, err
	}
	java := func(args ...string) *exec.Cmd {
		jvm := []string{"-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35", "-cp", filepath.Join(o.kafkaJars, "*")}
		return exec.CommandContext(ctx, "java", append(jvm, args...)...)
	}
	if out, err := java("kafka.tools.StorageTool", "format", "--cluster-id", "YmVuY2gtYXBhY2hlLWthZg", "--config", file).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("format Apache Kafka's directory: %w: %s", err, out)
	}
	c := &cluster{shape: kafkaShape, bootstrap: []string{fmt.Sprint("127.0.0.1:", port)}, server: java("kafka.Kafka", file)}
	c.server.Stderr = os.Stderr
	if err := c.server.Start(); err != nil {
		return nil, err
	}
	c.pids = []int{c.server.Process.Pid}
	return c, awaitAnswer(ctx, c.bootstrap)
}

func awaitAnswer(ctx context.Context, bootstrap []string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...))
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		err := client.Ping(ctx)
		if err == nil {
			return nil
		}
		if pause(ctx, startTimeout/600, nil) != nil {
			return fmt.Errorf("no answer from Apache Kafka at %s: %w", bootstrap[0], err)
		}
	}
}
