package ublk

import (
	"context"
	"errors"
	"hash/crc32"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"strake/client"
	"strake/internal/task"
	"strake/node/export"
)

const (
	pathPrefix = "/dev/ublkb"

	// A device's buffers take at most maxQueues * queueDepth * maxRequest bytes. Only
	// the pages that requests have used are resident.
	maxQueues  = 8
	queueDepth = 64
	maxRequest = 1 << 20
	// maxClear bounds one discard or write-zeroes request, in bytes.
	maxClear = 1 << 30

	blockShift = 12 // a volume's block

	// releaseTimeout bounds the wait for the kernel to notice that a server has died.
	releaseTimeout = 45 * time.Second
	releasePoll    = 20 * time.Millisecond

	labelMagic = 's'<<24 | 't'<<16 | 'r'<<8 | 'k'
)

// Driver is the export.Driver for ublk. The zero value is ready to use.
type Driver struct{}

var _ export.Driver = Driver{}

// Name implements export.Driver.
func (Driver) Name() string { return "ublk" }

// Available implements export.Driver. It loads the kernel module if necessary.
func (Driver) Available() error {
	_, err := features()
	return err
}

// CanResize reports whether this kernel can resize ublk devices.
func (Driver) CanResize() bool {
	f, err := features()
	return err == nil && f&featureUpdateSize != 0
}

func features() (f uint64, err error) {
	if _, err := os.Stat(controlPath); err != nil && os.Geteuid() == 0 {
		_ = exec.Command("modprobe", "-q", "ublk_drv").Run() // a failure shows below
	}
	const op = "use ublk"
	err = exchange(cmdGetFeatures, anyDevice, &f)
	var setup *os.SyscallError
	switch {
	case err == nil:
		return f, nil
	case errors.Is(err, os.ErrNotExist):
		return 0, client.NewError(client.ErrUnavailable, op, "%s does not exist", controlPath).
			WithHint("load the kernel module as root with `modprobe ublk_drv`, or choose another --driver")
	case errors.As(err, &setup):
		return 0, &client.Error{Op: op, Kind: client.ErrUnavailable, Message: "io_uring is not available", Cause: err,
			Hint: "check the sysctl kernel.io_uring_disabled and any seccomp profile, or choose another --driver"}
	case errors.Is(err, os.ErrPermission):
		return 0, failure(op, err)
	}
	return 0, &client.Error{Op: op, Kind: client.ErrVersion, Message: "the kernel's driver is too old", Cause: err,
		Hint: "use Linux 6.5 or later, or choose another --driver"}
}

// Attach implements export.Driver.
func (Driver) Attach(ctx context.Context, disk export.Disk) (export.Device, error) {
	op := "create a ublk device for " + disk.Name()
	supported, err := features()
	if err != nil {
		return nil, err
	}
	info := deviceInfo{
		id: anyDevice, queues: uint16(min(runtime.GOMAXPROCS(0), maxQueues)), depth: queueDepth, maxRequest: maxRequest,
		features: featureRecovery | featureReissue | supported&featureUpdateSize, label: labelOf(disk),
	}
	if err := exchange(cmdAdd, anyDevice, &info); err != nil {
		return nil, addFailure(op, err)
	}
	p := paramsOf(disk)
	if err := exchange(cmdSetParams, info.id, &p); err != nil {
		return nil, failure(op, errors.Join(err, remove(info.id)))
	}
	d, err := startQueues(ctx, disk, info)
	if d == nil {
		return nil, failure(op, errors.Join(err, remove(info.id)))
	}
	if err == nil {
		err = d.start(ctx, cmdStart)
	}
	if err != nil {
		_ = d.Close() // its error would only duplicate err
		return nil, failure(op, err)
	}
	return d, nil
}

// addFailure explains a refusal to add a device. The kernel reports its limit as EACCES, and
// missing privileges as EPERM.
func addFailure(op string, err error) error {
	if errors.Is(err, unix.EACCES) {
		return &client.Error{Op: op, Kind: client.ErrUnavailable, Message: "the kernel's limit of ublk devices is reached", Cause: err,
			Hint: "raise ublks_max, a parameter of the module ublk_drv (default 64), or choose another --driver"}
	}
	return failure(op, err)
}

func paramsOf(disk export.Disk) params {
	p := params{
		length: uint32(unsafe.Sizeof(params{})), sections: paramsBasic, attrs: attrReadOnly,
		logicalShift: sectorShift, physicalShift: blockShift, minimalShift: blockShift, optimalShift: blockShift,
		maxSectors: maxRequest >> sectorShift, sectors: uint64(disk.Size()) >> sectorShift,
	}
	if !disk.ReadOnly() {
		p.attrs = attrVolatileCache | attrFUA
		p.sections |= paramsDiscard
		p.discardGranularity, p.maxDiscardSegments = 1<<blockShift, 1
		p.maxDiscardSectors, p.maxZeroSectors = maxClear>>sectorShift, maxClear>>sectorShift
	}
	return p
}

// labelOf marks a device as strake's and names its disk. Device numbers are reused, so
// a path that was recorded earlier may belong to something else.
func labelOf(disk export.Disk) uint64 {
	return labelMagic<<32 | uint64(crc32.ChecksumIEEE([]byte(disk.Name())))
}

// Resume implements export.Driver. If the disk has grown and the kernel can't resize the
// device, the device keeps its size.
func (Driver) Resume(ctx context.Context, disk export.Disk, path string) (export.Device, error) {
	op := "resume " + path
	info, err := lookUp(path)
	if gone(err) || err == nil && (info.label != labelOf(disk) || info.state == stateDead) {
		return nil, client.NewError(client.ErrNotFound, op, "the device of %s no longer exists", disk.Name())
	}
	if err == nil {
		err = checkParams(info.id, disk)
	}
	if err == nil {
		err = startRecovery(ctx, info.id)
	}
	if err != nil {
		return nil, failure(op, err)
	}
	d, err := startQueues(ctx, disk, info)
	if err == nil {
		err = d.start(context.WithoutCancel(ctx), cmdEndRecovery)
	}
	if err != nil {
		if d != nil {
			_ = d.Close() // the kernel can't repeat a recovery that got this far
		}
		return nil, failure(op, err)
	}
	return d, nil
}

// checkParams refuses a disk that can't serve the existing device.
func checkParams(id uint32, disk export.Disk) error {
	p := params{length: uint32(unsafe.Sizeof(params{}))}
	if err := exchange(cmdGetParams, id, &p); err != nil {
		return err
	}
	const hint = "detach the volume and attach it again"
	switch size := int64(p.sectors) << sectorShift; {
	case size > disk.Size():
		return client.NewError(client.ErrConflict, "", "the volume has shrunk from %d to %d bytes", size, disk.Size()).WithHint(hint)
	case disk.ReadOnly() && p.attrs&attrReadOnly == 0:
		return client.NewError(client.ErrConflict, "", "the device is writable and the volume was opened read-only").WithHint(hint)
	}
	return nil
}

func startRecovery(ctx context.Context, id uint32) error {
	return retryWhileBusy(ctx, func() error {
		err := control(cmdStartRecovery, id, 0)
		var info deviceInfo
		if err == unix.EINVAL && exchange(cmdGetInfo, id, &info) == nil && info.state == stateQuiesced {
			return nil // an earlier process died right after this step
		}
		return err
	})
}

// Remove implements export.Driver. It leaves the devices of other programs alone.
func (Driver) Remove(path string) error {
	return failure("remove "+path, retryWhileBusy(context.Background(), func() error {
		info, err := lookUp(path)
		switch {
		case gone(err) || err == nil && info.label>>32 != labelMagic:
			return nil
		case err != nil:
			return err
		case info.state == stateLive:
			return unix.EBUSY
		}
		return remove(info.id)
	}))
}

// retryWhileBusy repeats step while it returns EBUSY. The kernel releases the device of a
// dead process in the background.
func retryWhileBusy(ctx context.Context, step func() error) error {
	err := task.Backoff{First: releasePoll, Max: releasePoll, Timeout: releaseTimeout}.Retry(ctx, task.Real, func() (bool, error) {
		err := step()
		return err == unix.EBUSY, err
	})
	if err != unix.EBUSY {
		return err
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return client.NewError(client.ErrBusy, "", "another process is serving the device").WithHint("stop that process first")
}

func lookUp(path string) (info deviceInfo, err error) {
	number, ok := strings.CutPrefix(path, pathPrefix)
	id, err := strconv.ParseUint(number, 10, 31)
	if !ok || err != nil {
		return info, client.NewError(client.ErrInvalidArgument, "", "not a ublk device")
	}
	err = exchange(cmdGetInfo, uint32(id), &info)
	return info, err
}

// failure gives an error of the kernel an operation and a kind. It returns nil for nil.
func failure(op string, err error) error {
	switch {
	case errors.Is(err, unix.EACCES), errors.Is(err, unix.EPERM):
		return &client.Error{Op: op, Kind: client.ErrPermissionDenied, Cause: err, Hint: "run as root; ublk needs CAP_SYS_ADMIN"}
	case client.KindOf(err) == client.ErrInternal:
		return &client.Error{Op: op, Kind: client.ErrUnavailable, Cause: err}
	}
	return client.WrapError(err, "%s", op)
}
