package segmentobject

// castagnoliReversed is the CRC-32C polynomial in the reversed bit order that the checksums use.
const castagnoliReversed = 0x82f63b78

// CombineChecksums is the CRC-32C of two runs of bytes in sequence, from that of each and the length of the second.
//
// Appending n zero bytes to a run multiplies its checksum, as a polynomial, by x^(8n), modulo the CRC's polynomial.
func CombineChecksums(first, second uint32, secondBytes int64) uint32 {
	if secondBytes <= 0 {
		return first
	}
	power := uint32(1) << (31 - 8) // x^8
	for n := secondBytes; n > 0; n >>= 1 {
		if n&1 != 0 {
			first = multiply(first, power)
		}
		power = multiply(power, power)
	}
	return first ^ second
}

// multiply multiplies two polynomials over GF(2), whose highest bit is x^0.
func multiply(a, b uint32) (product uint32) {
	for ; a != 0; a <<= 1 {
		product ^= b * (a >> 31)
		// Times x: shift, and subtract the polynomial when a bit falls out.
		b = b>>1 ^ castagnoliReversed*(b&1)
	}
	return product
}
