package coldread

// Out is how many blocks somebody has a reference to, the memory among them, and how many the memory keeps or is reading.
func (r *Reader) Out() (all, kept int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var expected blockPool
	for _, e := range r.memory.blocks {
		expected.count(e.Value.(*block).data.Len(), +1)
	}
	for _, f := range r.flights {
		expected.count(f.bytes, +1)
	}
	return r.pool.out.Load(), expected.out.Load()
}

// AllocatedBytes is the memory that the cached blocks really take.
func (r *Reader) AllocatedBytes() (sum int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.memory.blocks {
		sum += int64(cap(e.Value.(*block).data.ReadOnlyData()))
	}
	return sum
}
