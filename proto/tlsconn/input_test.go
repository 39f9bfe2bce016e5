package tlsconn

import (
	"bytes"
	"crypto/rand"
	"io"
	"testing"
)

func TestOnlyALargeMessageIsReadAhead(t *testing.T) {
	const records = 64
	sent := make([]byte, records*recordLen)
	rand.Read(sent)
	for wanted, wantCalls := range map[int]int{1 << 20: 5, 512: records} {
		below, calls := bytes.NewReader(sent), 0
		in := &input{wanted: wanted, read: func(p []byte) (int, error) {
			calls++
			return below.Read(p)
		}}
		got := make([]byte, len(sent))
		for i := range records {
			if _, err := io.ReadFull(in, got[i*recordLen:][:recordLen]); err != nil {
				t.Fatal(err)
			}
		}
		if calls != wantCalls || !bytes.Equal(got, sent) {
			t.Errorf("messages of %d bytes: %d calls, want %d; equal: %v", wanted, calls, wantCalls, bytes.Equal(got, sent))
		}
		if _, err := in.Read(got); err != io.EOF || in.buffer != nil {
			t.Errorf("messages of %d bytes: the end gave %v; a buffer is held: %v", wanted, err, in.buffer != nil)
		}
	}
}
