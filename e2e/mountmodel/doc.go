// Command mountmodel checks the mount against a model of the kernel (package linux). The real
// mount, node and name server run unchanged, on one thread and a simulated clock.
//
// A scene is a test scenario, and a seed determines one history (one run) of it. The seed chooses a release
// of Linux, pages of 4 or 64 KiB, a timeout for requests, and the steps that stall: requests, replies,
// notifications, write-backs, threads within a system call, and the mount's own tasks. A stall lasts for up
// to 70 s, which is longer than every timer. The scenes check these guarantees:
//
//   - bytes: what a sync, a close or an unlock has acknowledged is in the file, whole and in its place.
//   - view: a program sees its own changes, and after an open or a lock it sees those of all other programs.
//   - names: an open reaches the file that its path names, and no lookup misses an existing directory. A lookup
//     sees each change that has returned or that another lookup has seen, also on a node that was paused or
//     cut off, and after a failover. With names cached in the kernel and without long stalls, stat
//     shows a change within a second.
//   - exclusion: a lock has one holder, and a database's shared memory is on one node.
//   - success: a call fails only with the error of a timeout, and only if stalls can last for seconds.
//   - progress: there is no deadlock.
//   - states: the invariants of package openfile hold after each step.
//
// In the scenes jobs, takeovers and losses, one mount also crashes, restarts, pauses and loses its
// session. A call may then fail only on a lock that another node has wanted during such a loss, or if
// a mapping has changed its file.
//
// To run it:
//
//	go run ./e2e/mountmodel -seeds 1000
//	go run ./e2e/mountmodel -scene log -off whole-append          disable a coherence.Rule
//	go run ./e2e/mountmodel -scene log -first 7 -seeds 1 -trace   print each step
//
// The exit code is 1 if a guarantee is violated. The programs avoid the cases that
// files/fusemount/README.md lists under "What Linux does not let a mount prevent", except for a late zeroing
// after another node's truncation, which the kernel's model reports. Caches and the request loop of
// package fusemount are left to other tests.
package main
