package iotrace

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"strake/client/stats"
	"strake/internal/errs"
)

const formatsHint = "give a strake trace (--trace), a fio iolog (--write_iolog) or the default output of blkparse"

// reading is the state of one call of Read.
type reading struct {
	info  Info
	files fileTable
	only  string
	order reorder
}

// Read calls visit for each request of a trace, in the order in which they started. If only is
// not empty, it leaves out the requests to all other files.
//
// Errors: InvalidArgument, Corrupt, TooLarge, NotFound if the trace lacks the file that only names, and
// those of r and visit.
func Read(r io.Reader, only string, visit func(Record) error) (Info, error) {
	t := &reading{only: strings.TrimSpace(only), order: reorder{visit: visit}}
	in, err := decompress(r)
	if err != nil {
		return t.info, err
	}
	defer in.close()
	plain := bufio.NewReaderSize(in, bufferBytes)
	head, _ := plain.Peek(tarMagicAt + magicBytes) // an error comes again with the next read
	if err = refuseBinary(head); err != nil {
		return t.info, err
	}
	if hasPrefix(head, Magic) {
		err = t.readStrake(plain)
	} else {
		err = t.readText(decodeText(plain, head), in)
	}
	if err == nil {
		err = t.order.flush()
	}
	t.info.Files, t.info.CutShort = t.files.names, t.info.CutShort || in.cut
	if err != nil {
		return t.info, err
	}
	return t.info, t.finish()
}

// emit passes a request on, unless it is empty or not wanted.
func (t *reading) emit(r Record, failed bool) error {
	switch {
	case t.only != "" && t.files.names[r.File] != t.only:
		return nil
	case failed:
		t.info.Failed++
		return nil
	case r.Op == OpFlush:
		r.Offset, r.Length = 0, 0
	case r.Length == 0:
		return nil
	}
	return t.order.add(r)
}

func (t *reading) warnf(format string, args ...any) {
	t.info.Warnings = append(t.info.Warnings, fmt.Sprintf(format, args...))
}

// finish refuses a trace without requests, and adds the warnings that all formats share.
func (t *reading) finish() error {
	names := t.info.Files
	switch {
	case t.only != "" && len(names) > 0 && !slices.Contains(names, t.only):
		return errs.New(errs.NotFound, "", "it has no file, device or volume %q", t.only).WithHint("its first ones are %q", names[:min(len(names), 5)])
	case t.order.count == 0 && t.info.Failed > 0:
		return errs.New(errs.InvalidArgument, "", "every request in it failed")
	case t.order.count == 0 && t.info.CutShort:
		return errs.New(errs.InvalidArgument, "", "it is cut short before its first request")
	case t.order.count == 0 && t.info.Format == "strake":
		return errs.New(errs.InvalidArgument, "", "it recorded no requests").
			WithHint("give --trace to the command that does the I/O; that of `strake dev` or an agent records only the programs that use the agent")
	case t.order.count == 0:
		return errs.New(errs.InvalidArgument, "", "it has no requests").WithHint(formatsHint)
	}
	if t.info.CutShort {
		t.warnf("the trace is cut short; it was read up to the cut")
	}
	if t.info.Failed > 0 {
		t.warnf("failed requests are left out: %d", t.info.Failed)
	}
	if t.order.late > 0 {
		t.warnf("requests that were too far out of order count as having started later: %d", t.order.late)
	}
	return nil
}

// readStrake reads a trace of package stats, which names volumes by id.
func (t *reading) readStrake(r io.Reader) error {
	t.info.Format = "strake"
	ops := [...]Op{stats.Read: OpRead, stats.Write: OpWrite, stats.Flush: OpFlush, stats.Clear: OpDiscard}
	var name []byte
	var done int64
	var refused error
	_, err := stats.ReadTrace(r, func(s stats.Record) error {
		done++
		name = strconv.AppendUint(append(name[:0], "volume-"...), s.Volume, 10)
		rec := Record{Start: min(s.Began, maxTime), Latency: s.Took, Offset: s.Offset, Length: s.Length, Op: ops[s.Op]}
		rec.File, refused = t.files.number(name)
		if refused == nil {
			refused = t.emit(rec, s.Error != errs.OK || checkRange(rec.Op, rec.Offset, rec.Length) != nil)
		}
		return refused
	})
	switch {
	case err == nil || refused != nil:
		return err
	case errors.Is(err, io.ErrUnexpectedEOF):
		t.info.CutShort = true
		return nil
	}
	return errs.Wrap(err, "record %d", done+1)
}
