//go:build strake_rdma

package verbs

// #cgo CFLAGS: -Wall -Werror
// #cgo !strake_rdma_dynamic CFLAGS: -DRDMA_STATIC_PROVIDERS=all
// #cgo !strake_rdma_dynamic LDFLAGS: -static
// #cgo !strake_rdma_dynamic pkg-config: --static libibverbs
// #cgo strake_rdma_dynamic LDFLAGS: -libverbs
// #include <stdlib.h>
// #include "pair.h"
import "C"

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Built reports whether this program can use RDMA.
const Built = true

// removalCheck is how often an open device is checked for removal.
const removalCheck = time.Second

// device is an open adapter. It is closed with its last queue pair.
type device struct {
	name   string
	pd     *C.struct_ibv_pd
	users  int                // guarded by devices
	exists context.Context    // ends when the device is being removed
	stop   context.CancelFunc // ends watch
}

var devices = struct {
	sync.Mutex
	byName map[string]*device
}{byName: map[string]*device{}}

func openDevice(name string) (*device, error) {
	devices.Lock()
	defer devices.Unlock()
	d := devices.byName[name]
	if d == nil {
		raiseLockLimit()
		text := C.CString(name)
		defer C.free(unsafe.Pointer(text))
		var pd *C.struct_ibv_pd
		if err := check("open the device", C.pair_open_device(text, &pd)); err != nil {
			return nil, err
		}
		d = &device{name: name, pd: pd}
		d.exists, d.stop = context.WithCancel(context.Background())
		devices.byName[name] = d
		go d.watch(C.GoString(&pd.context.device.dev_path[0]))
	}
	d.users++
	return d, nil
}

// watch notices that the device is being removed. Some drivers, such as soft-RoCE's, send no event, and block the
// removal until every process has closed the device. Its directory in sysfs goes away first.
func (d *device) watch(dir string) {
	for tick := time.Tick(removalCheck); ; {
		select {
		case <-d.exists.Done():
			return
		case <-tick:
		}
		if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
			d.forget()
			d.stop()
		}
	}
}

// forget makes the next connection open the device again. It may have been removed and added since.
func (d *device) forget() {
	devices.Lock()
	defer devices.Unlock()
	d.unlist()
}

func (d *device) unlist() {
	if devices.byName[d.name] == d {
		delete(devices.byName, d.name)
	}
}

func (d *device) release() {
	devices.Lock()
	defer devices.Unlock()
	d.users--
	if d.users == 0 {
		d.unlist()
		d.stop()
		C.pair_close_device(d.pd)
	}
}

// raiseLockLimit lifts the soft limit on locked memory to the hard one. If that fails, a later memory
// registration may fail too.
func raiseLockLimit() {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit) == nil {
		limit.Cur = limit.Max
		_ = unix.Setrlimit(unix.RLIMIT_MEMLOCK, &limit)
	}
}

func check(op string, errno C.int) error {
	if errno == 0 {
		return nil
	}
	return fmt.Errorf("%s: %w", op, unix.Errno(errno))
}
