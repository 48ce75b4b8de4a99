// Package wide tests that no request takes more than its part of a process, however it is shaped. The requests are generated from
// the table of APIs and the protocol's structs, so a new API or array is covered without a change here.
package wide
