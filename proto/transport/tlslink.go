package transport

import (
	"net"

	"strake/proto/tlsconn"
)

// tlsLink encrypts another link. It blocks only where the underlying link blocks, so over a socket a lone
// call is still written and read by its caller's goroutine.
type tlsLink struct {
	link
	tls     *tlsconn.Conn
	drained bool      // readv has bytes to return, so it makes no further system call
	in, out [1][]byte // scratch of the receiving and the sending goroutine
}

func newTLSLink(below link, c net.Conn) *tlsLink {
	l := &tlsLink{link: below}
	l.tls = tlsconn.New(c, l.readBelow, l.writeBelow)
	return l
}

func (l *tlsLink) readBelow(p []byte) (int, error) {
	if l.drained {
		return 0, errAgain
	}
	l.in[0] = p
	return l.link.readv(l.in[:])
}

func (l *tlsLink) writeBelow(p []byte) (int, error) {
	l.out[0] = p
	n, err := l.link.writev(l.out[:])
	l.out[0] = nil
	return n, err
}

func (l *tlsLink) pending() bool { return l.tls.Pending() }

// writev counts bytes as written once they are encrypted.
func (l *tlsLink) writev(pieces [][]byte) (int, error) {
	if l.pending() {
		return 0, l.tls.Flush()
	}
	n, err := l.tls.Seal(pieces)
	if err != nil {
		return 0, err
	}
	return n, l.tls.Flush()
}

func (l *tlsLink) readv(pieces [][]byte) (n int, err error) {
	for _, p := range pieces {
		for len(p) > 0 {
			l.drained = n > 0
			m, err := l.tls.Read(p)
			n, p = n+m, p[m:]
			if err != nil && n > 0 {
				return n, nil // a persistent error recurs on the next call
			} else if err != nil {
				return 0, err
			}
		}
	}
	return n, nil
}
