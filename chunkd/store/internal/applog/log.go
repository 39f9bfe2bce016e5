package applog

import (
	"fmt"
	"math/bits"
	"sync"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/device"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/plantedbug"
	"strake/internal/vfs"
	"strake/proto/frame"
)

const (
	FileCount = 8 // number of files that the log is divided into
	// minRecordCharge bounds the number of records: a file is full at size/minRecordCharge of them.
	minRecordCharge = 2048
)

// LiveRecord identifies a record in a log file. It is only a hint: the shard's entries determine
// whether the record is still needed.
type LiveRecord struct {
	Ref    frame.ShardRef
	Offset layout.ShardOffset
	Seq    layout.Seq
}

type logFileState uint8

const (
	logFree   logFileState = iota // holds nothing that is needed
	logActive                     // takes batches
	logFull                       // waits for the move
)

// File is one file of the log. It has a fixed length and is zero-filled before its first use, so
// that fdatasync has no metadata to write.
type File struct {
	Name string
	File vfs.File
	size int64
	step int64 // alignment of batches, from format.LogStep to format.LogAlign

	// Guarded by Log.mu:
	state       logFileState
	end         int64 // the next batch goes here
	last        format.LSN
	live        []LiveRecord
	unpublished int // written records for which Publish has not been called yet
}

// Log makes small appends durable, with one write and one fdatasync for all waiting records of any
// volume. It never grows: when no file is free, Commit waits for the mover, the store's goroutine that
// copies the records of full files to the data files.
type Log struct {
	fs        vfs.FS
	dev       *device.Device
	queue     device.Queue
	key       [16]byte
	wakeMover func() // requests a move

	// writeMu is deliberately held across a write and its sync. Meanwhile the next group forms in l.waiting.
	writeMu sync.Mutex
	buf     []byte // guarded by writeMu: the batch that is written

	mu         sync.Mutex // guards all below, except that batch advances next under writeMu
	freed      sync.Cond  // a file became free, or the move failed
	waiting    *group
	backlog    backlog
	awaitsMove bool // a commit waits for a free file
	files      []*File
	active     *File
	next       format.LSN
	durable    format.LSN // records up to this LSN are known to be synced
	freedLSN   format.LSN // records up to this LSN have been moved
	ready      bool       // all records of earlier incarnations have been moved
	moves      uint64     // number of moves attempted
	moveErr    error      // result of the last move
	stopped    bool       // no more moves will come
}

// group is a set of records that are committed together.
type group struct {
	records []*Record
	done    chan struct{} // closed once err is set
	err     error
}

// Commit makes records durable and sets their File and Pos. The first caller in a group leads
// it: it waits for the previous write, closes the group and writes it. The other callers wait only for
// their own group. Waiting any longer could deadlock: the next write may wait for a move, which waits for
// these callers to publish their records.
func (l *Log) Commit(records []*Record) error {
	if len(records) == 0 {
		return nil
	}
	g, leads := l.join(records)
	defer l.leave(records)
	if !leads {
		<-g.done
		return g.err
	}
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	l.mu.Lock()
	l.waiting = nil
	l.mu.Unlock()
	g.err = l.write(g.records)
	close(g.done)
	return g.err
}

func (l *Log) join(records []*Record) (g *group, leads bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	leads = l.waiting == nil
	if leads {
		l.waiting = &group{done: make(chan struct{})}
	}
	l.waiting.records = append(l.waiting.records, records...)
	l.backlog.add(records, 1)
	return l.waiting, leads
}

func (l *Log) leave(records []*Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.backlog.add(records, -1)
}

// write writes a group as one batch for each file that it needs.
func (l *Log) write(records []*Record) error {
	for len(records) > 0 {
		f, pos, err := l.room(records[0].Length())
		if err != nil {
			return err
		}
		n, err := l.batch(f, pos, records)
		if err != nil {
			return err
		}
		records = records[n:]
	}
	return nil
}

// room returns an active file with need bytes free, and the write position. It may wait for the mover.
func (l *Log) room(need int64) (*File, int64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		if f := l.active; f != nil {
			if f.end+need <= f.size && len(f.live) < int(f.size/minRecordCharge) {
				return f, f.end, nil
			}
			f.state, l.active = logFull, nil
			l.wakeMover()
		}
		if l.take() {
			continue
		}
		if err := l.waitForMove(); err != nil {
			return nil, 0, err
		}
	}
}

// take makes a free file the active one. Called with mu held.
func (l *Log) take() bool {
	for _, f := range l.files {
		if f.state == logFree {
			f.state, f.end, f.live = logActive, 0, f.live[:0]
			l.active = f
			return true
		}
	}
	return false
}

// waitForMove waits until a move freed something or failed. Called with mu held.
func (l *Log) waitForMove() error {
	seen := l.moves
	l.wakeMover()
	l.awaitsMove = true
	for l.moves == seen && !l.stopped {
		l.freed.Wait()
	}
	l.awaitsMove = false
	if l.stopped {
		return errs.New(errs.Closed, "write log", "the store is closed")
	}
	return l.moveErr
}

// batch writes and syncs as many records as fit into f at pos, up to MaxRun. A failed write fails
// the device, because it is then unknown which LSNs are on the disk. The files are preallocated, so
// a full disk cannot cause this.
func (l *Log) batch(f *File, pos int64, records []*Record) (int, error) {
	first, end, n := l.next, pos, 0
	for ; n < len(records); n++ {
		r := records[n]
		if most := end + r.Length(); most > f.size || n > 0 && most-pos > device.MaxRun {
			break
		}
		r.Head.LSN, r.Head.First = l.next, first
		r.Head.Put(r.Bytes, &l.key)
		r.Pos = end
		l.next++
		end += r.Length()
	}
	whole := l.assemble(records[:n], (end-pos+f.step-1)&^(f.step-1))
	if err := l.put(f.File, whole, pos); err != nil {
		return 0, l.dev.Fail(fmt.Errorf("write log: %w", err))
	}
	l.markDurable(f, pos+int64(len(whole)), records[:n])
	return n, nil
}

// put writes a batch durably. It splits one that exceeds Queue.Piece, so that other I/O can interleave.
func (l *Log) put(file vfs.File, batch []byte, pos int64) (err error) {
	if len(batch) <= l.queue.Piece() {
		l.queue.Turn(len(batch), func() { _, err = file.WriteDirect(batch, pos, !plantedbug.Is(plantedbug.AckBeforeFsync)) })
		return err
	}
	if err = device.WriteInTurns(l.queue, file, batch, pos); err == nil {
		l.queue.Turn(0, func() { err = file.Sync() })
	}
	return err
}

// assemble concatenates records into a batch, padded with zeros to length.
func (l *Log) assemble(records []*Record, length int64) []byte {
	if int64(len(l.buf)) < length {
		l.buf = vfs.AlignedBytes(1 << bits.Len64(uint64(length-1)))
	}
	at := 0
	for _, r := range records {
		at += copy(l.buf[at:], r.Bytes)
	}
	clear(l.buf[at:length])
	l.dev.Copied.Add(uint64(at))
	return l.buf[:length]
}

func (l *Log) markDurable(f *File, end int64, records []*Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f.end, f.last = end, l.next-1
	l.durable = l.next - 1
	f.unpublished += len(records)
	for _, r := range records {
		r.File = f
		f.live = append(f.live, LiveRecord{r.Ref, r.Head.Offset, r.Head.Seq})
	}
}

// Publish records that a shard now knows where its record is. Until then the mover must skip
// the file. The mover asks the shards which records are needed, so it would miss this one and free the file
// too early.
func (l *Log) Publish(f *File) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f.unpublished--
	if f.unpublished == 0 && f.state == logFull {
		l.wakeMover()
	}
}

// Accepts reports whether a record may go to the log at all.
func (l *Log) Accepts(n int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ready && n <= l.files[0].size/2
}

// Marks returns the freed and durable LSNs, which the store saves in every index batch.
func (l *Log) Marks() (freed, durable format.LSN) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.freedLSN, l.durable
}

// Read reads a record and checks its LSN, because the file may be reused at any time. It retries a
// failed read once, because the store durably marks an unreadable record's stripe as damaged.
func (l *Log) Read(file *File, pos int64, lsn format.LSN, b []byte) (header, payload []byte, err error) {
	_, err = file.File.ReadAt(b, pos)
	if err != nil {
		_, err = file.File.ReadAt(b, pos)
	}
	if err != nil {
		return nil, nil, errs.As(err, errs.Corrupt, "read log record %d", lsn)
	}
	head, ok := format.DecodeLogHead(b, &l.key)
	if !ok || head.LSN != lsn {
		return nil, nil, errs.New(errs.Corrupt, "read log", "record %d is damaged", lsn)
	}
	return head.Body(b)
}

func (l *Log) Close() {
	for _, f := range l.files {
		if f.File != nil {
			_ = f.File.Close()
		}
	}
}

func New(fsys vfs.FS, dev *device.Device, own device.Queue, key [16]byte, wakeMover func()) *Log {
	l := &Log{fs: fsys, dev: dev, queue: own, key: key, wakeMover: wakeMover, backlog: backlog{byFlow: map[uint64]int64{}}}
	l.freed.L = &l.mu
	return l
}
