//go:build !cgo

package mirrors

// families lacks librdkafka, which is C.
func families() []family { return []family{franz} }
