// Package deploy tests the output of "make dist", the example settings, the compose file and the Helm chart.
// Run it with "make test-deploy", and its test of a real kubelet with "make test-kubelet".
//
// The tests run in their own network, mount and PID namespaces, which have only loopback and the link to a qemu guest.
// They must never install anything outside their temporary directories.
package deploy
