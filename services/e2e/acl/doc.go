// Package acl tests authorization and the isolation of tenants, with requests generated from the API table: an API or a version is
// covered as soon as a listener advertises it.
package acl
