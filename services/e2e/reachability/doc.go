// Package reachability tests clusters whose paths fail. Each process has a network namespace of its own, and packets vanish silently.
// The tests need Linux, root and iproute2, and have the build tag "links": they time the outages, so they need the machine to themselves.
package reachability
