//go:build faults

package faults

import (
	"encoding/binary"
	"fmt"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"strake/client"
)

const streamRequest = 4 * mib

// stream moves ranges of a volume in order, with one buffer for each request in flight. The data is
// zeros, which take no memory in the drives, except that each MiB begins with the offset of its end.
type stream [][]byte

func newStream(depth int) (s stream) {
	for range depth {
		s = append(s, make([]byte, streamRequest))
	}
	return s
}

func (s stream) write(v *client.Volume, from, length int64) error {
	return s.each(from, length, func(p []byte, at int64) error {
		for i := int64(0); i < streamRequest; i += mib {
			binary.LittleEndian.PutUint64(p[i:], uint64(at+i+mib))
		}
		_, err := v.WriteAt(p, at)
		return err
	})
}

func (s stream) read(v *client.Volume, from, length int64) error {
	return s.each(from, length, func(p []byte, at int64) error { return readStamped(v, p, at) })
}

func (s stream) each(from, length int64, do func(p []byte, at int64) error) error {
	var taken atomic.Int64
	next := func() int64 { return taken.Add(streamRequest) - streamRequest }
	var requests errgroup.Group
	for _, p := range s {
		requests.Go(func() (err error) {
			for at := next(); at < length && err == nil; at = next() {
				err = do(p, from+at)
			}
			return err
		})
	}
	return requests.Wait()
}

// readStamped reads what a stream has written, and checks the stamps in it.
func readStamped(v *client.Volume, p []byte, at int64) error {
	if _, err := v.ReadAt(p, at); err != nil {
		return err
	}
	for i := (mib - at%mib) % mib; i < int64(len(p)); i += mib {
		if stamp := binary.LittleEndian.Uint64(p[i:]); stamp != uint64(at+i+mib) {
			return fmt.Errorf("the MiB at %d has the stamp %d", at+i, stamp)
		}
	}
	return nil
}
