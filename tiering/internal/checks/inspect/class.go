package inspect

import "chancery.example/chancery.git/tiering/internal/objectstore/blob"

// minTieredBytes is the size below which Intelligent-Tiering leaves an object in its dearest tier anyway.
const minTieredBytes = 128_000

// readingRaisesPrice reports whether a GET of one byte makes the store bill the whole object at its highest price for another 30 days.
// A HEAD or a listing does not.
func readingRaisesPrice(class string, objectBytes int64) bool {
	return class == blob.IntelligentTiering && objectBytes >= minTieredBytes
}

// thinnedFor returns the sample of a storage class of Amazon or Google. The less a class bills for storage, the more it bills for
// reads. These factors keep the sample below about 1 % of the price of storing segments of 100 MiB.
func (s Sample) thinnedFor(class string) Sample {
	switch class {
	case "STANDARD_IA", "ONEZONE_IA", "NEARLINE":
		s.stride *= 4
	case "GLACIER_IR", "COLDLINE":
		s.stride *= 64
	case "ARCHIVE":
		s.stride *= 512
	}
	return s
}
