// Package launcher starts the daemons that serve a node's devices and datasets, by running
// `strake attach` and `strake mount`.
//
// When a container stops, all its processes end. So that the node plugin can be restarted and
// upgraded under running pods, it sends its requests over a Unix socket to a launcher in
// another pod, which is replaced only on a drained node.
//
// The daemons can be upgraded without replacing the launcher. A node plugin that starts sends its own
// program, which is linked statically. The launcher installs it, and has its mounts restart with it, as a
// package upgrade and `strake remount` do on a host. The launcher's own process never changes, so a faulty
// program cannot end the container.
//
// Commands run without a shell. Each value is one argument, joined to its flag or placed
// after "--", so that none can be taken for a flag.
package launcher
