// Package promises compares the product with its releases: no name that users rely on may vanish, and ordinary command lines must do
// the same. What a release has is taken from its binary and its source, never from a list. make test-promises runs it.
package promises
