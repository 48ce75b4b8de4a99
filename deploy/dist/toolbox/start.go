package main

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"
)

// usersFile takes SCRAM users from kafka-storage to launch.
const usersFile = "/tmp/scram-users"

// launch runs the broker. When that is ready, it adds the lines of Kafka's log that Testcontainers' modules wait for.
func launch(args []string) error {
	if _, err := os.Stat(usersFile); err == nil {
		args = append(args, "--set=scram.bootstrap.users.file="+usersFile)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	broker := exec.Command("chancery", append([]string{"all", "--container"}, args...)...)
	broker.Stdin = os.Stdin
	broker.Stderr = os.Stderr
	// In this process's group, it would get Ctrl-C twice, and the second signal kills it.
	broker.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	out, err := broker.StdoutPipe()
	if err != nil {
		return err
	}
	if err := broker.Start(); err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = broker.Process.Signal(syscall.SIGTERM) }) // It fails only if the broker has ended.
	for lines := bufio.NewScanner(out); lines.Scan(); {
		fmt.Println(lines.Text())
		if strings.HasPrefix(lines.Text(), "chancery is ready") {
			fmt.Println("Transitioning from RECOVERY to RUNNING")
			fmt.Printf("[KafkaServer id=%s] started\n", cmp.Or(os.Getenv("KAFKA_NODE_ID"), os.Getenv("KAFKA_BROKER_ID"), "1"))
			fmt.Println("Kafka Server started")
		}
	}
	return broker.Wait()
}

func kafkaStorage(args []string) error {
	if slices.Equal(args, []string{"random-uuid"}) {
		var id [16]byte
		_, _ = rand.Read(id[:]) // It never fails.
		id[0] &= 0x7f           // An id must not begin with a dash.
		fmt.Println(base64.RawURLEncoding.EncodeToString(id[:]))
		return nil
	}
	o, ok := parse(args, "ignore-formatted standalone t= cluster-id= c= config= add-scram=")
	if !ok || !slices.Equal(o.operands, []string{"format"}) {
		return usage("kafka-storage random-uuid, and kafka-storage format [--ignore-formatted] [--standalone] [-t ID] [-c FILE] [--add-scram USER]")
	}
	fmt.Println("kafka-storage: only --add-scram has an effect; the broker formats its directories itself, with the id in CLUSTER_ID")
	if !o.has("add-scram") {
		return nil
	}
	return os.WriteFile(usersFile, []byte(strings.Join(o.values["add-scram"], "\n")), 0o600)
}

// zookeeperServerStart opens ZooKeeper's port, because Testcontainers for Node.js may wait for all ports that it has exposed.
func zookeeperServerStart([]string) error {
	fmt.Println("zookeeper-server-start: Chancery needs no ZooKeeper, so port 2181 only accepts connections and closes them")
	l, err := net.Listen("tcp", ":2181") //nolint:gosec // The port is probed from outside the container.
	if err != nil {
		return err
	}
	for {
		conn, err := l.Accept()
		if err != nil {
			return err
		}
		_ = conn.Close()
	}
}
