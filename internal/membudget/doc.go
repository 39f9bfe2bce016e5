// Package membudget finds out how much memory a process may use, and shares a part of that among the I/O
// windows, such as read-ahead, whose size scales with the hardware.
//
// The budget belongs to the process, like the limit of its control group, however many cells, volumes
// and mounts it has. Nothing waits for it: a window that gets no memory stays small. Everything is safe
// for concurrent use.
package membudget
