package peers

import (
	"context"

	"strake/client"
	"strake/node/agent/cached"
	"strake/node/peers/route"
)

const (
	// cellReadBytes is small, so that the children of an agent that reads the cell see steady progress.
	cellReadBytes = 2 << 20
	// cellReads is the number of reads in flight for one leaf. All leaves together have as many bytes in flight
	// as a prefetch without peers.
	cellReads = cached.RunBytes * cached.RunsInFlight / route.Width / cellReadBytes
)

// cellReader is a supplier that reads ahead from the cell.
type cellReader struct {
	start   func(buf []byte) // begins the next read, if there is one
	cancel  context.CancelFunc
	flying  []*cellRead // oldest first
	current *cellRead
}

// cellRead reads some parts.
type cellRead struct {
	buf    []byte
	ranges []client.Range // those that were not returned yet
	done   chan error
}

// readCell starts to read parts. close must follow.
func readCell(ctx context.Context, volume *cached.Volume, class string, parts []cached.Part) *cellReader {
	ctx, cancel := context.WithCancel(ctx)
	r := &cellReader{cancel: cancel}
	r.start = func(buf []byte) {
		read := &cellRead{buf: buf, done: make(chan error, 1)}
		for ; len(parts) > 0 && parts[0].Len() <= int64(len(buf)); parts = parts[1:] {
			read.ranges = append(read.ranges, client.Range{Offset: parts[0].Offset, Buf: buf[:parts[0].Len()]})
			buf = buf[parts[0].Len():]
		}
		if len(read.ranges) > 0 {
			r.flying = append(r.flying, read)
			go func() { read.done <- volume.Volume.ReadBatchIn(ctx, class, read.ranges) }()
		}
	}
	for len(r.flying) < cellReads && len(parts) > 0 {
		r.start(make([]byte, cellReadBytes))
	}
	return r
}

func (r *cellReader) next(cached.Part) ([]byte, error) {
	if r.current == nil || len(r.current.ranges) == 0 {
		if r.current != nil {
			r.start(r.current.buf)
		}
		r.current, r.flying = r.flying[0], r.flying[1:]
		if err := <-r.current.done; err != nil {
			return nil, err
		}
	}
	data := r.current.ranges[0].Buf
	r.current.ranges = r.current.ranges[1:]
	return data, nil
}

func (r *cellReader) close() {
	r.cancel()
	for _, read := range r.flying {
		<-read.done
	}
}
