package fusemount

import (
	"bytes"
	"encoding/binary"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

func TestIdleInputsGiveTheirMemoryBackAndOthersKeepTheirRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shared, err := newSlots()
		if err != nil {
			t.Fatal(err)
		}
		defer shared.close()
		s := &server{slots: shared, done: make(chan struct{})}
		var trimming sync.WaitGroup
		defer trimming.Wait()
		defer close(s.done)
		trimming.Go(s.trimInputs)
		const burst, unanswered = 16, 7
		data := bytes.Repeat([]byte{1}, inputBytes)
		for range 2 {
			s.mu.Lock()
			s.inputs = nil
			s.mu.Unlock()
			for i := range burst {
				shared.at(i).setInput(i)
				binary.NativeEndian.PutUint32(shared.at(i).room(), inputBytes)
				copy(shared.inputAt(i), data)
				if i != unanswered {
					s.finish(i, true)
				}
			}
			time.Sleep(2*trimInterval + time.Second)
			var st unix.Stat_t
			if err := unix.Fstat(int(shared.file.Fd()), &st); err != nil || st.Blocks*512 > burst*inputBytes/2 {
				t.Errorf("%d bytes are resident: %v", st.Blocks*512, err)
			}
			if !bytes.Equal(shared.inputAt(unanswered), data) {
				t.Error("a request in progress has lost its data")
			}
		}
	})
}
