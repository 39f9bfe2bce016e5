package guest_test

import (
	"bufio"
	"bytes"
	wire "encoding/binary"
	"io"
	"os"
	"sync"
	"testing"

	"strake/e2e/guest"
)

// secret is text that a test looks for on the wire.
const secret = "a sentence that is not for eavesdroppers"

// ethernetSwitch connects two machines. It counts their IPv4 traffic, and can drop RoCE packets.
type ethernetSwitch struct {
	mu      sync.Mutex
	seen    traffic
	longest int // longer RoCE packets are dropped
}

// traffic is in bytes.
type traffic struct {
	tcp, roce int
	byDSCP    [64]int // of RoCE
	readable  bool    // a RoCE packet had the secret
}

const unlimited = 1 << 16

// newSwitch returns a switch and the cables for its machines.
func newSwitch(t *testing.T) (s *ethernetSwitch, a, b *os.File) {
	a, portA, err := guest.NewCable()
	must(t, err)
	b, portB, err := guest.NewCable()
	must(t, err)
	s = &ethernetSwitch{longest: unlimited}
	go s.forward(portA, portB)
	go s.forward(portB, portA)
	t.Cleanup(func() { portA.Close(); portB.Close() })
	return s, a, b
}

// forward passes on frames as QEMU sends them, after four bytes of length.
func (s *ethernetSwitch) forward(from, to *os.File) {
	in, buffer := bufio.NewReaderSize(from, 1<<20), make([]byte, 4+2*unlimited)
	for {
		if _, err := io.ReadFull(in, buffer[:4]); err != nil {
			return
		}
		packet := buffer[:4+wire.BigEndian.Uint32(buffer)]
		if _, err := io.ReadFull(in, packet[4:]); err != nil {
			return
		}
		if s.passes(packet[4:]) {
			_, _ = to.Write(packet) // it fails when the test has ended
		}
	}
}

func (s *ethernetSwitch) passes(frame []byte) bool {
	const ipv4, tcp, udp, rocePort = 0x0800, 6, 17, 4791
	if len(frame) < 42 || wire.BigEndian.Uint16(frame[12:]) != ipv4 {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch ip := frame[14:]; {
	case ip[9] == tcp:
		s.seen.tcp += len(ip)
	case ip[9] != udp || wire.BigEndian.Uint16(ip[22:]) != rocePort:
	case len(ip) > s.longest:
		return false
	default:
		s.seen.roce += len(ip)
		s.seen.byDSCP[ip[1]>>2] += len(ip)
		s.seen.readable = s.seen.readable || bytes.Contains(ip, []byte(secret))
	}
	return true
}

// limit drops the RoCE packets that are longer than n bytes.
func (s *ethernetSwitch) limit(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.longest = n
}

// take returns the traffic since its last call.
func (s *ethernetSwitch) take() (seen traffic) {
	s.mu.Lock()
	defer s.mu.Unlock()
	seen, s.seen = s.seen, traffic{}
	return seen
}
