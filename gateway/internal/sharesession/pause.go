package sharesession

import "slices"

// Closing a connection ends its locks, so a gateway first pauses it: no new fetch acquires records. Once the fetch that was running
// has ended too, its locks can only become fewer. A leader's answer that none is left then stays true until Resume.

// Pause stops a connection from acquiring records, and reports whether it has sessions.
func (c *Cache) Pause(conn *Conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	conn.pauses++
	return len(conn.sessions) > 0
}

// Resume undoes one Pause.
func (c *Cache) Resume(conn *Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	conn.pauses--
}

// BeginAcquiring reports whether a fetch may acquire records. If so, it must call EndAcquiring after Fetched.
func (c *Cache) BeginAcquiring(conn *Conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if conn.pauses > 0 {
		return false
	}
	conn.acquiring++
	return true
}

// EndAcquiring notes that a fetch acquires no more records.
func (c *Cache) EndAcquiring(conn *Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	conn.acquiring--
}

// Paused returns the sessions of a paused connection, or false while a fetch from before the pause is running.
func (c *Cache) Paused(conn *Conn) ([]Ref, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if conn.acquiring > 0 {
		return nil, false
	}
	var refs []Ref
	for s := range conn.sessions {
		ref := s.ref()
		ref.Release = slices.Clone(s.leaders)
		refs = append(refs, ref)
	}
	return refs, true
}
