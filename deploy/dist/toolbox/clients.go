package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

// connection are the options that Kafka's scripts and chancery have in common.
const connection = "bootstrap-server= command-config= "

// client returns a command of chancery for the cluster that the options name.
func client(o options, args ...string) *exec.Cmd {
	if len(o.operands) > 0 { // Some health checks have "|| exit 1" among the arguments.
		fmt.Fprintf(os.Stderr, "ignoring the arguments %q\n", o.operands)
	}
	cmd := exec.Command("chancery", slices.Concat(args, o.pass("bootstrap-server", "command-config"))...)
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	return cmd
}

func kafkaTopics(args []string) error {
	if o, ok := parse(args, connection+"list exclude-internal"); ok && o.has("list") {
		return client(o, "topics", "list", "--output=name", fmt.Sprint("--internal=", !o.has("exclude-internal"))).Run()
	}
	if o, ok := parse(args, connection+"describe topic="); ok && o.has("describe") && o.has("topic") {
		return client(o, "topics", "describe", o.get("topic")).Run()
	}
	if o, ok := parse(args, connection+"create topic= if-not-exists partitions= replication-factor= config="); ok && o.has("create") && o.has("topic") {
		create := []string{"topics", "create", o.get("topic"), fmt.Sprint("--if-not-exists=", o.has("if-not-exists"))}
		return client(o, append(create, o.pass("partitions", "replication-factor", "config")...)...).Run()
	}
	return usage("kafka-topics --bootstrap-server HOST:PORT with --list, --describe --topic NAME or --create --topic NAME; " +
		"for more, see 'chancery topics --help'")
}

// kafkaBrokerAPIVersions gives a health check its exit status. It lists topics for that, which needs no permission.
func kafkaBrokerAPIVersions(args []string) error {
	o, ok := parse(args, connection+"version")
	switch {
	case ok && o.has("version"):
		return replaceProcess("chancery", "--version")
	case !ok || !o.has("bootstrap-server"):
		return usage("kafka-broker-api-versions --bootstrap-server HOST:PORT [--command-config FILE]")
	}
	list := client(o, "topics", "list", "--output=name")
	list.Stdout = io.Discard
	if err := list.Run(); err != nil {
		return err
	}
	fmt.Println(o.get("bootstrap-server"), "answers")
	return nil
}

// kafkaConfigs sets a SCRAM password. With the ZooKeeper of its own container, it asks the broker there, at localhost:9092.
func kafkaConfigs(args []string) error {
	o, ok := parse(args, connection+"zookeeper= alter entity-type= entity-name= add-config=")
	credential := regexp.MustCompile(`^(SCRAM-SHA-\d+)=\[password=([^\],]+)\]$`).FindStringSubmatch(o.get("add-config"))
	located := o.has("bootstrap-server") || strings.HasPrefix(o.get("zookeeper"), "localhost:")
	if !ok || !located || !o.has("alter") || o.get("entity-type") != "users" || credential == nil {
		return usage("kafka-configs --bootstrap-server HOST:PORT --alter --entity-type users --entity-name NAME " +
			"--add-config 'MECHANISM=[password=PASSWORD]'; for more, see 'chancery configs --help' and 'chancery users --help'")
	}
	set := client(o, "users", "set", o.get("entity-name"), "--mechanism="+credential[1])
	set.Stdin = strings.NewReader(credential[2])
	return set.Run()
}
