package client

import "strake/internal/layout"

// VolumeID identifies a volume. It converts to and from VolumeInfo.ID.
type VolumeID = layout.VolumeID

// SnapshotID identifies a snapshot or tag. It converts to and from SnapshotInfo.ID.
type SnapshotID = layout.SnapshotID

// CellID identifies a cell.
type CellID = layout.CellID

// Seq is a sequence number: a position in a volume's log of writes.
type Seq = layout.Seq
