package ublk

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"strake/client"
	"strake/node/export"
)

// The tests in e2e/guest run the driver against a real kernel.

func TestStructuresHaveTheKernelsLayout(t *testing.T) {
	for _, c := range []struct {
		name      string
		got, want uintptr
	}{
		{"io_uring_sqe", unsafe.Sizeof(submission{}), 128},
		{"io_uring_sqe.poll32_events", unsafe.Offsetof(submission{}.events), 28},
		{"io_uring_sqe.cmd", unsafe.Offsetof(submission{}.argument), 48},
		{"ublksrv_ctrl_cmd", unsafe.Sizeof(controlCommand{}), 32},
		{"ublksrv_ctrl_dev_info", unsafe.Sizeof(deviceInfo{}), 64},
		{"ublk_params.basic.dev_sectors", unsafe.Offsetof(params{}.sectors), 24},
		{"ublk_params.discard.discard_granularity", unsafe.Offsetof(params{}.discardGranularity), 44},
		{"ublksrv_io_desc", unsafe.Sizeof(request{}), 24},
		{"ublksrv_io_cmd", unsafe.Sizeof(queueCommand{}), 16},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, c.got, c.want)
		}
	}
}

// recorder is a Disk that records its calls and returns err.
type recorder struct {
	export.Disk
	calls []string
	err   error
}

func (r *recorder) record(format string, args ...any) error {
	r.calls = append(r.calls, fmt.Sprintf(format, args...))
	return r.err
}

func (r *recorder) Read(_ context.Context, p []byte, off int64) error {
	return r.record("read %d+%d", off, len(p))
}

func (r *recorder) Write(_ context.Context, p []byte, off int64, fua bool) error {
	return r.record("write %d+%d fua=%t", off, len(p), fua)
}

func (r *recorder) Flush(context.Context) error { return r.record("flush") }

func (r *recorder) Discard(_ context.Context, off, n int64) error {
	return r.record("discard %d+%d", off, n)
}

func (r *recorder) Zero(_ context.Context, off, n int64) error {
	return r.record("zero %d+%d", off, n)
}

func TestRequestsBecomeDiskCalls(t *testing.T) {
	for _, c := range []struct {
		request request
		err     error
		result  int32
		calls   []string
	}{
		{request{op: opRead, start: 3, sectors: 2}, nil, 1024, []string{"read 1536+1024"}},
		{request{op: opWrite, start: 1 << 32, sectors: 8}, nil, 4096, []string{"write 2199023255552+4096 fua=false"}},
		{request{op: opWrite | flagFUA, sectors: 1}, nil, 512, []string{"write 0+512 fua=true"}},
		{request{op: opFlush, start: ^uint64(0)}, nil, 0, []string{"flush"}},
		{request{op: opDiscard, start: 8, sectors: 1 << 21}, nil, 0, []string{"discard 4096+1073741824"}},
		{request{op: opWriteZeroes | flagFUA, start: 1, sectors: 1}, nil, 0, []string{"zero 512+512", "flush"}},
		{request{op: opWrite, sectors: 1}, client.ErrNoSpace, -int32(unix.ENOSPC), []string{"write 0+512 fua=false"}},
		{request{op: opRead, sectors: 1}, client.ErrLeaseLost, -int32(unix.EIO), []string{"read 0+512"}},
		{request{op: opRead, sectors: 9}, nil, -int32(unix.EINVAL), nil},
		{request{op: 4, sectors: 1}, nil, -int32(unix.EOPNOTSUPP), nil},
	} {
		disk := &recorder{err: c.err}
		if got := serve(t.Context(), disk, c.request, make([]byte, 4096)); got != c.result || !slices.Equal(disk.calls, c.calls) {
			t.Errorf("%+v: got %d after %q, want %d after %q", c.request, got, disk.calls, c.result, c.calls)
		}
	}
}

func TestRemoveRefusesOtherPaths(t *testing.T) {
	for _, path := range []string{"", "/dev/nbd0", "/dev/ublkb", "/dev/ublkb0p1", "/dev/ublkb-1", "/dev/ublkb4294967295", "0"} {
		if err := (Driver{}).Remove(path); !errors.Is(err, client.ErrInvalidArgument) {
			t.Errorf("%q: got %v, want an invalid argument", path, err)
		}
	}
}
