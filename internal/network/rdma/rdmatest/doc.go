// Package rdmatest has RDMA adapters in memory, for tests on machines without any and on fake time.
// The tests in e2e/guest run the same code on the kernel's soft-RoCE.
package rdmatest
