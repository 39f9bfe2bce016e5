package client

import "strake/proto/transport"

// attend reads the replies of the connection that the only request under way went
// over, so that its answer need not wake this goroutine. The watch rouses it.
func (f *fetcher) attend() {
	conn := f.attends
	if conn == nil {
		return
	}
	f.attends = nil
	f.setAttended(conn)
	conn.Attend(f.wake)
	f.setAttended(nil)
}

func (f *fetcher) setAttended(conn transport.Conn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.attended = conn
}

// rouse wakes the reading goroutine, also from reading replies.
func (f *fetcher) rouse() {
	f.nudge()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.attended != nil {
		f.attended.Rouse()
	}
}
