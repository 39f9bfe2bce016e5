package client

// VolumeID is a uint64 that identifies a volume. It converts to and from VolumeInfo.ID.
type VolumeID = volumeID

// SnapshotID is a uint64 that identifies a snapshot or tag. It converts to and from SnapshotInfo.ID.
type SnapshotID = snapshotID

// CellID is a uint64 that identifies a cell.
type CellID = cellID

// Seq is a sequence number: a uint64 that is a position in a volume's log of writes.
type Seq = logPosition
