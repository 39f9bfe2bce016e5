package transport

// Peek gives the connection of an address and lane if it works now; it never
// waits and never connects. For the hot path; Get is for the rest.
func (p *Pool) Peek(addr string, lane Lane) (Conn, bool) {
	p.mu.Lock()
	l := p.lanes[laneKey{addr, lane}]
	if l == nil || l.conn == nil || l.conn.Err() != nil {
		p.mu.Unlock()
		return nil, false
	}
	conn := l.conn
	p.mu.Unlock()
	touch(conn)
	return conn, true
}
