// Package snippets runs the programs of docs/start/developers.md as they stand on the page.
//
// The one in Go runs in make test-cluster. Those in Python and JavaScript install their clients, and are built with the tag snippets
// (make test-snippets). The one in Java is run by the package jvm.
package snippets
