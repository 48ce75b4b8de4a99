// Package smoke starts the separate services once, and uses each of them with a real client. It is the part of the end-to-end tests
// that make test runs, so it must stay quick and need nothing but Go.
package smoke
