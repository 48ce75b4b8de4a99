package recordbatch

// Stamps calls visit with the offset and timestamp of each record of a contiguous batch, until it returns false. Unlike Records it
// holds only a piece of the decompressed records at a time, so a small batch that expands to gigabytes costs no memory.
func (c *Codecs) Stamps(batch []byte, visit func(offset, timestampMs int64) bool) error {
	if len(batch) < HeaderSize || Header(batch).Size() != len(batch) {
		return invalid(errTruncated)
	}
	h := Header(batch)
	in := &cursor{buf: batch[HeaderSize:]}
	if h.Compression() != None && h.Count() > 0 {
		s, err := c.open(h.Compression(), in.buf, maxFilteredBytes)
		if err != nil {
			return err
		}
		defer s.close()
		in = &cursor{src: s}
	}
	w := walker{cursor: in, header: h}
	for i := range h.Count() {
		w.next(i)
		if in.err != nil {
			return invalid(in.err)
		}
		if !visit(h.BaseOffset()+int64(w.offsetDelta), w.timestamp) {
			break
		}
	}
	return nil
}
