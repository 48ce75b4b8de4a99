//go:build jvm

package jvm

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chancery.example/chancery.git/services/testkit"
	"chancery.example/chancery.git/services/testkit/wait"
)

const (
	storageTool = "kafka.tools.StorageTool"
	kafkaServer = "kafka.Kafka"

	oneNodeProperties = "log.cleaner.backoff.ms=100\noffsets.topic.replication.factor=1\ntransaction.state.log.replication.factor=1\n" +
		"transaction.state.log.min.isr=1\n"
)

// kafka is an Apache Kafka of one node.
type kafka struct {
	tools      *tools
	config     string
	logDir     string
	bootstrap  string
	controller string
	process    *exec.Cmd
}

func newKafka(t *testing.T, k *tools, properties ...string) *kafka {
	t.Helper()
	dir := t.TempDir()
	clients := testkit.FreeAddress(t)
	controllers := testkit.FreeAddress(t)
	s := &kafka{tools: k, config: filepath.Join(dir, "server.properties"), logDir: filepath.Join(dir, "data"), bootstrap: clients, controller: controllers}
	text := fmt.Sprintf("process.roles=broker,controller\nnode.id=1\ncontroller.quorum.voters=1@%s\nlisteners=PLAINTEXT://%s,CONTROLLER://%s\n"+
		"controller.listener.names=CONTROLLER\nlog.dirs=%s\n%s", controllers, clients, controllers, s.logDir, oneNodeProperties)
	if err := os.WriteFile(s.config, []byte(text+strings.Join(properties, "\n")), 0o644); err != nil {
		t.Fatal(err)
	}
	k.run(t, "", storageTool, "format", "-t", "MkU3OEVBNTcwNTJENDM2Qg", "-c", s.config).ok()
	return s
}

// startKafkaCluster starts brokers with the ids from 1, of which the first is also the controller. It returns that one's address.
func startKafkaCluster(t *testing.T, k *tools, brokers int) (bootstrap string) {
	t.Helper()
	settings := []string{"offsets.topic.num.partitions=6", "transaction.state.log.num.partitions=6", "group.initial.rebalance.delay.ms=0"}
	first := newKafka(t, k, settings...)
	first.start(t)
	for id := 2; id <= brokers; id++ {
		// Of two lines with the same key, the later one counts.
		newKafka(t, k, append(settings, "process.roles=broker", fmt.Sprint("node.id=", id), "controller.quorum.voters=1@"+first.controller,
			"listeners=PLAINTEXT://"+testkit.FreeAddress(t))...).launch(t)
	}
	cluster := testkit.NewClient(t, kgo.SeedBrokers(first.bootstrap))
	wait.For(t, "Apache Kafka's brokers", func() bool {
		metadata, err := kmsg.NewPtrDescribeClusterRequest().RequestWith(t.Context(), cluster)
		return err == nil && len(metadata.Brokers) == brokers
	})
	return first.bootstrap
}

// addListener adds the listener SECOND.
func (s *kafka) addListener(t *testing.T, protocol, address, advertised string) {
	t.Helper()
	text, err := os.ReadFile(s.config)
	if err != nil {
		t.Fatal(err)
	}
	changed := strings.Replace(string(text), "\nlisteners=", "\nlisteners=SECOND://"+address+",", 1) +
		"\nadvertised.listeners=PLAINTEXT://" + s.bootstrap + ",SECOND://" + advertised +
		"\nlistener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECOND:" + protocol + "\n"
	if err := os.WriteFile(s.config, []byte(changed), 0o644); err != nil {
		t.Fatal(err)
	}
}

// start returns when the broker serves clients and all its partitions have leaders.
func (s *kafka) start(t *testing.T) {
	t.Helper()
	s.launch(t)
	awaitLeaders(t, s.bootstrap)
}

func (s *kafka) launch(t *testing.T) {
	t.Helper()
	s.process = exec.CommandContext(t.Context(), "java", s.tools.options(kafkaServer, s.config)...)
	s.process.Stderr = os.Stderr
	if err := s.process.Start(); err != nil {
		t.Fatal(err)
	}
}

// kill ends it with SIGKILL.
func (s *kafka) kill(t *testing.T) {
	t.Helper()
	if err := s.process.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = s.process.Wait() // It was killed.
}

// stop ends it cleanly.
func (s *kafka) stop(t *testing.T) {
	t.Helper()
	if err := s.process.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	_ = s.process.Wait() // a JVM that was told to end has a code of its own
}
