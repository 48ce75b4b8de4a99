// Package console tests the web console: over HTTP, and with the build tag browser in Chromium.
package console
