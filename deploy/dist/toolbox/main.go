// Command toolbox is the shell of the development image, and the commands that Testcontainers and health checks expect of Kafka's
// images. The name that it is called by selects the command.
//
// It is written in Go so that the image is built from go.sum alone, for any architecture, and has only permissive licenses.
// A command must refuse an option that it does not have, and never pass over it.
package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"mvdan.cc/sh/v3/interp"
)

// Exit statuses. As with grep, 1 is an answer and 2 is a failure.
const (
	exitNo     = 1
	exitFailed = 2
)

func commands() map[string]func(args []string) error {
	return map[string]func([]string) error{
		"sh": shell, "bash": shell,
		"cat": cat, "cut": cut, "grep": grep, "sed": sed,
		"env": env, "hostname": hostname, "nc": netcat, "sleep": sleep,
		"kafka-broker-api-versions": kafkaBrokerAPIVersions, "kafka-configs": kafkaConfigs, "kafka-topics": kafkaTopics,
		"kafka-storage": kafkaStorage, "zookeeper-server-start": zookeeperServerStart, "launch": launch,
	}
}

func commandNames() string { return strings.Join(slices.Sorted(maps.Keys(commands())), " ") }

func main() {
	os.Exit(execute(strings.TrimSuffix(filepath.Base(os.Args[0]), ".sh"), os.Args[1:])) //nolint:forbidigo // This is main.
}

// execute runs a command. Under its own name the toolbox lists them, which is how the image gets its links.
func execute(name string, args []string) int {
	if strings.HasPrefix(name, "toolbox") {
		fmt.Println(commandNames())
		return 0
	}
	command, ok := commands()[name]
	if !ok {
		fmt.Fprintf(os.Stderr, "%s: expected to be called as one of %s\n", name, commandNames())
		return exitFailed
	}
	err := command(args)
	if status, ok := errors.AsType[interp.ExitStatus](err); ok {
		return int(status)
	}
	if child, ok := errors.AsType[*exec.ExitError](err); ok && child.Exited() {
		return child.ExitCode()
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
		return exitFailed
	}
	return 0
}

func usage(form string) error { return errors.New("this image supports only: " + form) }

// replaceProcess runs a program in place of this one.
func replaceProcess(args ...string) error {
	path, err := exec.LookPath(args[0])
	if err != nil {
		return err
	}
	return syscall.Exec(path, args, os.Environ())
}
