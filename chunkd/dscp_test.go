package chunkd

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"

	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/skiptest"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/transport"
)

// capture records the IP packets on the loopback device to or from one TCP port.
type capture struct {
	fd     int
	header int // bytes of an IP header
	port   uint16
}

func startCapture(t *testing.T, address netip.AddrPort) *capture {
	t.Helper()
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		skiptest.Missing(t, "a capture needs CAP_NET_RAW: %v", err)
	}
	t.Cleanup(func() { unix.Close(fd) })
	c, protocol := &capture{fd: fd, header: 20, port: address.Port()}, uint16(unix.ETH_P_IP)
	if address.Addr().Is6() {
		c.header, protocol = 40, unix.ETH_P_IPV6
	}
	const load, equal = unix.BPF_LD | unix.BPF_H | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	ownPort := []unix.SockFilter{
		{Code: load, K: uint32(c.header)}, {Code: equal, K: uint32(c.port), Jt: 2},
		{Code: load, K: uint32(c.header + 2)}, {Code: equal, K: uint32(c.port), Jf: 1},
		{Code: unix.BPF_RET, K: uint32(c.header + 4)}, {Code: unix.BPF_RET},
	}
	lo, err := net.InterfaceByName("lo")
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(ownPort)), Filter: &ownPort[0]}); err != nil {
		t.Fatal(err)
	}
	networkOrder := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, protocol))
	if err := unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: networkOrder, Ifindex: lo.Index}); err != nil {
		t.Fatal(err)
	}
	return c
}

// last returns the DSCP of the newest packet in each direction, or -1 if there was none.
func (c *capture) last(t *testing.T) (toServer, fromServer int) {
	t.Helper()
	toServer, fromServer = -1, -1
	for packet := make([]byte, c.header+4); ; {
		if _, err := unix.Read(c.fd, packet); errors.Is(err, unix.EAGAIN) {
			return toServer, fromServer
		} else if err != nil {
			t.Fatal(err)
		}
		dscp := int(packet[1] >> 2)
		if packet[0]>>4 == 6 {
			dscp = int(binary.BigEndian.Uint16(packet) >> 6 & 63)
		}
		if binary.BigEndian.Uint16(packet[c.header:]) == c.port {
			fromServer = dscp
		} else {
			toServer = dscp
		}
	}
}

// setDSCP changes a class in the cell, and waits until the server has applied it.
func (m *fakeMeta) setDSCP(class layout.Class, dscp uint32) {
	var version uint64
	m.set(func() {
		m.classes = []*pb.QosClass{{Number: uint32(class), Name: class.String(), Weight: 1, Dscp: dscp}}
		m.qosVersion++
		version = m.qosVersion
	})
	for (<-m.beats).QosVersion != version {
	}
}

func TestACaptureShowsEachClassWithItsDSCPInBothDirections(t *testing.T) {
	for _, listen := range []string{"127.0.0.1:0", "[::1]:0"} {
		t.Run(listen, func(t *testing.T) {
			if l, err := net.Listen("tcp", listen); err != nil || l.Close() != nil {
				skiptest.Unsupported(t, skiptest.Kernel, "no such loopback address: %v", err)
			}
			m := startMetaOn(t, network.Policy{})
			cfg := disks{}.config(m, "a")
			cfg.Listen = listen
			address := started(t, cfg).DataAddress()
			wire := startCapture(t, netip.MustParseAddrPort(address))
			pool := transport.NewPool(transport.NewTCP(cfg.Policy, transport.Settings{}),
				transport.PoolOptions{Hello: func(string) frame.HelloBody { return frame.HelloBody{Cell: testCell} }})
			defer pool.Close()
			want := func(class layout.Class, dscp int) {
				t.Helper()
				conn, err := pool.GetLane(t.Context(), address, transport.Lane(class))
				if err != nil {
					t.Fatal(err)
				}
				for range 2 { // the first reply tells the client
					done := make(chan struct{})
					if err := conn.Submit(&transport.Call{Request: frame.Request{Kind: frame.List, Class: class}, Done: func(*transport.Call) { close(done) }}); err != nil {
						t.Fatal(err)
					}
					<-done
				}
				if to, from := wire.last(t); to != dscp || from != dscp {
					t.Errorf("class %v: DSCP %d to the server and %d from it, want %d", class, to, from, dscp)
				}
			}
			want(layout.ClassCheckpoint, 0)
			for _, dscp := range []int{46, 63, 0} { // the connection stays open
				m.setDSCP(layout.ClassCheckpoint, uint32(dscp))
				want(layout.ClassCheckpoint, dscp)
			}
			m.setDSCP(layout.ClassCheckpoint, 10)
			want(layout.ClassInference, 0)
		})
	}
}
