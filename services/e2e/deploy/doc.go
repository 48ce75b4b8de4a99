// Package deploy tests the output of "make dist", the example settings, the compose file and the Helm chart.
// Run it with "make test-deploy".
//
// The tests run in their own network, mount and PID namespaces, where loopback is the only interface. They must never install
// anything outside their temporary directories.
package deploy
