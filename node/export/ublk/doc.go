// Package ublk serves an export.Disk as /dev/ublkbN through the kernel's ublk driver.
// It needs Linux 6.5 or later, and 6.16 or later to resize a device.
//
// Each hardware queue has one thread with its own io_uring, because the kernel ties a
// queue to the thread that first fetches from it. The thread starts a goroutine for each
// request. The goroutine calls the Disk, posts the result and signals an eventfd. The
// thread then commits the result, and the same command fetches the tag's next request.
//
// Devices are created with user recovery. If the process dies, the kernel keeps the
// device and holds its I/O. After Driver.Resume it reissues the requests that were in
// flight, so a Disk may see a write twice.
package ublk
