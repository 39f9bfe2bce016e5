// Package client connects to a strake cluster, which is called a cell, and reads and writes its
// volumes. [LoadConfig] finds the cell and the credentials as the strake command does, and [Dial]
// connects:
//
//	cfg, err := client.LoadConfig(ctx)
//	cell, err := client.Dial(ctx, cfg)
//	defer cell.Close()
//
// # Datasets, files and checkpoints
//
// Most applications use the [Cell] with one of these packages:
//
//   - [strake/client/dataset] imports and reads versioned datasets, in batches or as an fs.FS.
//   - [strake/client/filesys] reads and writes the files of a shared file system.
//   - [strake/client/checkpoint] saves and loads checkpoints from many ranks at once.
//   - [strake/client/archive] copies all of these to an S3 store and back.
//
// # Volumes
//
// A volume is an array of bytes, like a disk. [Cell.CreateVolume] creates one as [VolumeOptions]
// describe it. [Cell.Open] returns a [Volume], which is an io.ReaderAt and an io.WriterAt:
//
//	_, err = cell.CreateVolume(ctx, "train", client.VolumeOptions{Size: 1 << 30})
//	vol, err := cell.Open(ctx, "train", client.OpenOptions{Write: true})
//	_, err = vol.WriteAt(p, off) // acknowledged by the chunk servers
//	err = vol.Flush(ctx)         // durable, along with every earlier write
//
// [Volume.ReadBatch] reads many ranges in one call. [Cell.CreateSnapshots] and [Cell.CloneVolume]
// make read-only and writable copies that share the volume's data.
//
// # Space and bandwidth
//
// [Cell.Status] reports the cell's health and free space. [Cell.ReserveSpace] guarantees the space
// for a volume, and [Cell.Reserve] reserves bandwidth for a job.
//
// # Guarantees
//
// Flushed data survives the loss of up to m shards of each segment. After a crash,
// a volume contains a prefix of its writes that includes every flushed one. A read
// returns verified data or an error. A volume has one writer at a time, and a new
// writer fences the previous one.
//
// # Concurrency
//
// A Cell and a Volume are safe for concurrent use. Offsets and lengths are in bytes
// and need no alignment. An unaligned write locks, reads and rewrites the blocks at
// its edges, so concurrent writes to one block do not overwrite each other's bytes.
//
// # Errors
//
// Test for a kind of error with errors.Is and a constant such as [ErrNotFound]. The kinds that have
// an equivalent in package io/fs also match it: fs.ErrNotExist, ErrExist, ErrPermission, ErrClosed
// and ErrInvalid. [HintOf] returns advice for the operator, and [Error] has the details.
//
// # Administration and monitoring
//
// Most other types in this package are aliases that only tools for operators need.
// [strake/client/admin] documents them, and the methods of a Cell that manage classes, tenants and
// servers. [strake/client/stats] measures a client's I/O, and [strake/client/metrics] exports those
// measurements to Prometheus.
//
// # Looking up a field
//
// The go doc command cannot select one field of an alias. Ask for the whole type, or ask package admin:
//
//	go doc strake/client VolumeOptions
//	go doc strake/client/admin VolumeOptions.Size
package client
