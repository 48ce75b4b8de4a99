// Package playground runs a cluster of real processes on one machine: several of each service, each a child process of its
// own, that can be killed, stopped, paused and started again by name.
//
// It owns the children and the directory that they write to. It must never reach into a child: it knows their subcommands,
// their properties and their admin addresses only, as any operator does.
//
// The supervisor runs in the foreground and takes commands on a loopback port; the state file holds the port and a secret. Its
// children stop with it: gracefully on request, and on Linux also when it is killed.
package playground
