//go:build !cgo

package cutover

// Families lacks librdkafka, which is C.
func Families() []Family { return []Family{franz()} }
