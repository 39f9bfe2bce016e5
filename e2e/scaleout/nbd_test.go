package scaleout

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"testing"
	"testing/synctest"

	"strake/e2e/hardware"
	"strake/internal/membudget"
	"strake/internal/skiptest"
	"strake/node/export"
	"strake/node/export/nbd"
)

// The client has one request in flight, and must get what a reader of the Go library gets.
func TestAStreamThroughNBDGetsAWideWindow(t *testing.T) {
	skiptest.Long(t, "it moves over a gigabyte")
	membudget.Process().Add(gib)
	defer membudget.Process().Add(-gib)
	synctest.Test(t, func(t *testing.T) {
		const size, least = 768 * mib, 12 * hardware.GB
		r := startRig(t, datacenter(24))
		r.write("v", size)
		conn := r.connectNBD("v")
		defer conn.Close()
		got := r.measure(size, func() error {
			return plain.each(0, size, func(p []byte, at int64) error { return readNBD(conn, p, at) })
		})
		t.Logf("read at %.1f GB/s", got.rate/hardware.GB)
		if got.rate < least {
			t.Errorf("want %.0f GB/s", least/hardware.GB)
		}
	})
}

// connectNBD serves a volume on a new node, and negotiates. No real client can run on fake time.
func (b *bench) connectNBD(name string) net.Conn {
	const (
		greetingBytes, exportBytes = 18, 10
		fixedNewstyleNoZeroes      = "\x00\x00\x00\x03"
		defaultExport              = "IHAVEOPT" + "\x00\x00\x00\x01" + "\x00\x00\x00\x00"
	)
	disk, err := export.Open(b.t.Context(), b.node(), name, export.Options{ReadOnly: true})
	b.must(err)
	near, far := net.Pipe()
	go nbd.NewServer([]export.Disk{disk}, nil).ServeConn(b.t.Context(), far)
	go io.WriteString(near, fixedNewstyleNoZeroes+defaultExport)
	_, err = io.CopyN(io.Discard, near, greetingBytes+exportBytes)
	b.must(err)
	return near
}

// readNBD reads one MiB of what write has stored, and checks it.
func readNBD(conn net.Conn, p []byte, at int64) error {
	const requestMagic, replyBytes = 0x25609513, 16
	request := struct {
		Magic, Command uint32
		Cookie, Offset int64
		Length         uint32
	}{Magic: requestMagic, Offset: at, Length: mib}
	if err := binary.Write(conn, binary.BigEndian, request); err != nil {
		return err
	}
	if _, err := io.ReadFull(conn, p[:replyBytes]); err != nil {
		return err
	}
	if errno := binary.BigEndian.Uint32(p[4:]); errno != 0 {
		return fmt.Errorf("the read at %d fails with error %d", at, errno)
	}
	_, err := io.ReadFull(conn, p)
	if stamp := binary.LittleEndian.Uint64(p); err == nil && stamp != uint64(at)+mib {
		return fmt.Errorf("the MiB at %d has the stamp %d", at, stamp)
	}
	return err
}
