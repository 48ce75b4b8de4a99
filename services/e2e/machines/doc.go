// Package machines lives through a cluster's jobs with `chancery deploy` and the manual's own commands. Each machine is a container with
// systemd, sshd and the real package, in a network that the test has made. `make test-machines` runs it.
package machines
