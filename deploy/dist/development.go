package main

import (
	"strings"
	"time"
)

const toolboxPath = "/usr/libexec/chancery/toolbox"

// developmentImage adds a shell, and the scripts of Apache's, Confluent's and Bitnami's images that others call by their paths.
func (b build) developmentImage() ([]byte, error) {
	const launch = "/etc/confluent/docker/launch"
	// Testcontainers' modules edit these scripts, so the image's user owns them.
	script := func(path, text string) file {
		return file{path: path, mode: 0o775, owner: imageUser, data: []byte("#!/bin/sh\n" + text + "\n")}
	}
	const hook = "# Commands that are added here run before the broker starts."
	files := []file{
		{path: toolboxPath[1:], mode: 0o755, data: b.toolbox.data},
		regular("usr/share/doc/chancery/TOOLBOX-LICENSES", b.toolbox.licenses),
		symlink("bin", "usr/bin"),
		symlink(launch[1:], toolboxPath),
		{path: "usr/sbin/", mode: 0o755},
		{path: "etc/kafka/secrets/", mode: 0o770, owner: imageUser},
		{path: "opt/bitnami/kafka/config/", mode: 0o770, owner: imageUser},
		script("etc/confluent/docker/bash-config", "set -e"),
		script("etc/confluent/docker/configure", hook),
		script("etc/confluent/docker/ensure", hook),
		script("etc/confluent/docker/run", "sh -e /etc/confluent/docker/configure && sh -e /etc/confluent/docker/ensure && exec "+launch+` "$@"`),
		script("etc/kafka/docker/run", "exec "+launch+` "$@"`),
	}
	for _, dir := range []string{"", "opt/bitnami/scripts/kafka/"} {
		files = append(files, script(dir+"entrypoint.sh", `exec "$@"`), symlink(dir+"run.sh", "/etc/kafka/docker/run"))
	}
	for _, name := range b.toolboxCommands {
		files = append(files, symlink("usr/bin/"+name, toolboxPath))
		if strings.HasPrefix(name, "kafka-") {
			for _, dir := range []string{"usr/bin/", "opt/kafka/bin/", "opt/bitnami/kafka/bin/"} {
				files = append(files, symlink(dir+name+".sh", toolboxPath))
			}
		}
	}
	// It has no entry point, because some modules replace only the command. That for Node.js waits for the health check.
	return b.image(variant{name: imageName + "-dev", files: files, command: []string{launch}, healthInterval: 2 * time.Second})
}
