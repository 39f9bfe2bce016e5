// Package csi is strake's driver for the Container Storage Interface: a controller, which
// manages volumes, snapshots and reservations, and a node plugin, which attaches and mounts.
//
// A volume's ID is its name, [tenant/]volume, or [tenant/]volume@snapshot for one that an
// administrator provisioned. Neither service keeps state in memory. The controller has a
// record for each ID in an annotation of the volume, and the node plugin reads the mount
// table, its notes and the state of package attach. Every call can therefore be interrupted at
// any point and repeated.
//
// # Invariants
//
//   - I1. A volume is published to one node for writing, or to any number for reading. A shared
//     file system has any number of writers.
//   - I2. A node that has lost a volume is fenced before another node gets it.
//   - I3. A node never takes a lease by force, and keeps a device only if the volume is
//     still published to it after attaching.
//   - I4. Only a volume without any data is formatted.
//   - I5. A volume is removed only when it is deleted and its last snapshot is gone.
//   - I6. The node plugin serves no I/O. Package launcher starts the daemons that do.
//   - I7. The node plugin starts, registers and unmounts without the cell.
//   - I8. A new pod never gets an earlier snapshot of the same name.
//   - I9. Only a volume that the driver has created or published is deleted. Its record proves
//     that, because another volume with the same name does not inherit it.
//
// # Concurrency
//
// Each service runs one call per volume at a time. Records change by compare-and-swap,
// so I1 and I2 also hold with several controllers.
package csi
