package tlsconn

import "sync"

// inputBuffer holds the ciphertext of one batch.
type inputBuffer [batchLen + recordLen]byte

var inputBuffers = sync.Pool{New: func() any { return new(inputBuffer) }}

// input reads ciphertext for crypto/tls, which by itself makes a system call for about each record.
// It reads ahead only within a large message, so small ones cost no copy, and a connection that
// waits for its next message holds no buffer.
type input struct {
	read func([]byte) (int, error)
	// wanted is how much plaintext the caller of the current Read has asked for.
	wanted int
	// flowing says that the last read returned at least a full record, or filled the buffer that it was given.
	flowing bool

	buffer *inputBuffer // nil while unread is empty
	unread []byte
}

func (in *input) Read(p []byte) (int, error) {
	if in.buffer == nil && (!in.flowing || in.wanted < recordLen) {
		return in.readBelow(p)
	}
	var err error
	if in.buffer == nil {
		in.buffer = inputBuffers.Get().(*inputBuffer)
		var n int
		n, err = in.readBelow(in.buffer[:])
		in.unread = in.buffer[:n]
	}
	n := copy(p, in.unread)
	in.unread = in.unread[n:]
	if len(in.unread) > 0 {
		return n, nil // A persistent error recurs on the next read.
	}
	inputBuffers.Put(in.buffer)
	in.buffer, in.unread = nil, nil
	return n, err
}

func (in *input) readBelow(p []byte) (int, error) {
	n, err := in.read(p)
	if n > 0 {
		in.flowing = n >= min(len(p), recordLen)
	}
	return n, err
}
