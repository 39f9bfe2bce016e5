// Package guest boots Linux in QEMU, so that tests can use the ublk, nbd, NVMe and RDMA
// drivers of a real kernel, and the FUSE of older ones. It needs neither KVM nor those drivers on the host.
//
// build.sh makes the kernel and the initramfs from Debian packages. init.sh is the
// guest's first process, and runs the scripts that Machine.Run sends. steps.sh holds the
// shell functions that those scripts share. The cell runs on the host's loopback, except in the tests of RDMA
// and of encryption.
//
// `make test-kernel` runs the tests; SHORT=1 selects the part for CI.
package guest
