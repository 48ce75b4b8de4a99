// Package mirrors tests links between clusters of real processes, with real clients.
package mirrors
