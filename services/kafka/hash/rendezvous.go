package hash

// Rendezvous scores an instance for a key, with the finalizer of SplitMix64. The instance with the highest score owns the key.
func Rendezvous(key uint64, id int32) uint64 {
	h := key + 0x9e3779b97f4a7c15*uint64(uint32(id)+1)
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	return h ^ h>>31
}
