// Package bench measures a cell: throughput, latency, processor time and memory of the read and write paths,
// each compared with its ceiling, which is what raw TCP achieves on the same machine at that moment. It
// uses the client library as any program does, and knows the servers only by their processes and their
// control API.
//
// In the interference benchmark, a victim is a load whose latency is measured while another load, the
// aggressor, competes with it. The gap benchmarks inject a fault and measure the longest interval without a
// durable write.
//
// This package coordinates, in one goroutine, and is idle while a case runs. Below it,
// cases defines the loads, worker generates them, host accounts for processes, report
// renders results, cluster runs a temporary cell and workload checks data after a crash.
// A case opens and warms up on every worker, reads the meters, starts all workers at once,
// reads the meters again, and checks what was written.
//
// B1. Processor time covers all workers, chunk servers and metadata servers, from the
// kernel's clock of each process. Servers on other machines are not counted, and the result
// says so.
//
// B2. other_cores_busy is the machine's busy time minus that of B1's processes. Rates measured while it is
// not near zero are too low.
//
// B3. Only correct I/O is measured. Workers check both ends of each read, compare a sample of
// whole blocks, and read back a sample of what they wrote after the flush.
//
// B4. A ceiling runs with the same processes just before its case, so a noisy machine slows
// both. ratio_to_ceiling is computed pair by pair.
//
// B5. The working set, its seed and the order of offsets are the same in each run.
//
// B6. A cold read case fails unless the kernel counted its bytes as read from a block device.
//
// B7. Nothing is left behind. Workers and servers are stopped by pid, or by the kernel if this
// program dies, and a temporary cell's directory is removed.
package bench
