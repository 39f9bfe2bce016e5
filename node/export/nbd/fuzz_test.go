package nbd

import (
	"bytes"
	"io"
	"net"
	"testing"
	"time"

	"strake/node/export"
)

// scripted is a connection whose peer has sent a fixed input and ignores the output.
type scripted struct {
	net.Conn
	input io.Reader
}

func (s scripted) Read(p []byte) (int, error)     { return s.input.Read(p) }
func (scripted) Write(p []byte) (int, error)      { return len(p), nil }
func (scripted) Close() error                     { return nil }
func (scripted) SetDeadline(time.Time) error      { return nil }
func (scripted) SetReadDeadline(time.Time) error  { return nil }
func (scripted) SetWriteDeadline(time.Time) error { return nil }

// FuzzConnection sends any bytes to a server. It must not panic or hang, and it must
// never pass the disk a range outside it, which memDisk turns into a panic.
func FuzzConnection(f *testing.F) {
	f.Add(conversation())
	f.Add(append(append(clientFlags(), option(optExportName, nil)...), command(cmdRead, 0, 0, 1<<32-1)...))
	f.Fuzz(func(t *testing.T, input []byte) {
		var r request
		if len(input) >= requestSize && decodeRequest(input, &r) == nil && !bytes.Equal(input[24:28], wire.AppendUint32(nil, r.length)) {
			t.Errorf("decoded length %d from % x", r.length, input[24:28])
		}
		s := NewServer([]export.Disk{newMemDisk("v", 1<<16)}, nil)
		_ = s.ServeConn(t.Context(), scripted{input: bytes.NewReader(input)})
	})
}
