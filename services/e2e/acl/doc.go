// Package acl tests authorization on a running cluster, with requests generated from the API table: an API or a version is
// covered as soon as a listener advertises it.
package acl
