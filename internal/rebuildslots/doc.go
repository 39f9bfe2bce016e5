// Package rebuildslots limits the rebuilds in flight at each device and server. The leader's planner
// applies the limits, and its timeouts and `strake plan` assume them. The package is pure.
//
// All limits are multiples of the number of rebuilds that may write to one device. A server's rate thus grows with its
// devices, and no device gets more work than it would as a server's only device.
package rebuildslots
