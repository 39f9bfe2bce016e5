package tlsconn

import (
	"errors"
	"net"
	"sync"

	"strake/internal/network"
)

const (
	// recordLen is the most plaintext that a TLS record holds.
	recordLen = 16 << 10
	// batchLen is how much plaintext is encrypted for one write. It fits a processor's cache.
	batchLen = 16 * recordLen
)

// batch is the memory for one write. Idle connections hold none.
type batch struct {
	record [recordLen]byte
	sealed [batchLen + recordLen]byte // with room for the records' overhead, and for alerts
}

var batches = sync.Pool{New: func() any { return new(batch) }}

// Conn is a TLS connection that batches its writes. One goroutine may read while another
// writes. A Read returns at most one record.
type Conn struct {
	net.Conn
	wire *wire
}

// New takes over a connection that is network.Encrypted. From now on, read and write transfer its ciphertext over
// network.Raw. Instead of blocking, they may return a temporary net.Error.
func New(c net.Conn, read, write func([]byte) (int, error)) *Conn {
	w := &wire{input: input{read: read}, write: write}
	network.Redirect(c, w)
	return &Conn{c, w}
}

// Read implements net.Conn.
func (c Conn) Read(p []byte) (int, error) {
	c.wire.wanted = len(p)
	return c.Conn.Read(p)
}

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (int, error) {
	if err := c.Writev(net.Buffers{p}); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Writev writes all pieces. It may change the list.
func (c *Conn) Writev(pieces net.Buffers) error {
	for len(pieces) > 0 {
		n, err := c.Seal(pieces)
		if err == nil {
			err = c.Flush()
		}
		if err != nil {
			return err
		}
		for ; len(pieces) > 0 && n >= len(pieces[0]); pieces = pieces[1:] {
			n -= len(pieces[0])
		}
		if n > 0 {
			pieces[0] = pieces[0][n:]
		}
	}
	return nil
}

// Seal encrypts the first n bytes of pieces, as many as fit into one write. Flush must
// succeed before the next call.
func (c *Conn) Seal(pieces [][]byte) (n int, err error) {
	record := c.wire.scratch()
	for _, p := range pieces {
		p = p[:min(len(p), batchLen-n)]
		n += len(p)
		for len(p) > 0 && err == nil {
			if whole := len(p) &^ (recordLen - 1); whole > 0 && len(record) == 0 {
				_, err = c.Conn.Write(p[:whole])
				p = p[whole:]
				continue
			}
			m := min(len(p), recordLen-len(record))
			record, p = append(record, p[:m]...), p[m:]
			if len(record) == recordLen {
				_, err = c.Conn.Write(record)
				record = record[:0]
			}
		}
	}
	if len(record) > 0 && err == nil {
		_, err = c.Conn.Write(record)
	}
	return n, err
}

// Pending reports whether there is ciphertext for Flush to write.
func (c *Conn) Pending() bool {
	c.wire.mu.Lock()
	defer c.wire.mu.Unlock()
	return c.wire.sent < c.wire.used
}

// Flush writes what Seal has encrypted. After a temporary error it can be called again.
func (c *Conn) Flush() error {
	w := c.wire
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.sent < w.used {
		n, err := w.write(w.batch.sealed[w.sent:w.used])
		w.sent += n
		if err != nil {
			return err
		}
	}
	if w.batch != nil {
		batches.Put(w.batch)
	}
	w.batch, w.sent, w.used = nil, 0, 0
	return nil
}

// wire is what crypto/tls reads from and writes to. It only collects the writes.
type wire struct {
	input
	write func([]byte) (int, error)

	mu         sync.Mutex // the reading goroutine writes too: alerts and key updates
	batch      *batch     // guarded by mu
	sent, used int        // guarded by mu: batch.sealed[sent:used] is not written yet
}

func (w *wire) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	room := w.hold().sealed[w.used:]
	if len(p) > len(room) {
		return 0, errors.New("the peer has asked for too many key updates")
	}
	w.used += copy(room, p)
	return len(p), nil
}

// scratch returns room for one record's plaintext, which is valid until Flush succeeds.
func (w *wire) scratch() []byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.hold().record[:0]
}

func (w *wire) hold() *batch {
	if w.batch == nil {
		w.batch = batches.Get().(*batch)
	}
	return w.batch
}
