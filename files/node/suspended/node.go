package suspended

import (
	"strake/files"
	"strake/files/locks"
	"strake/files/node/attrs"
	"strake/files/node/blockmap"
	"strake/files/pagemerge"
	"strake/proto/filespb"
)

// Node is the state of a node between two processes.
type Node struct {
	Session    files.Session
	LastNumber uint64
	Clock      files.Clock
	Positions  map[files.VolumeNumber]files.Position
	Files      []File
	Handles    []Handle // in the order in which Suspend was given them
}

// File is an open file.
type File struct {
	Attr          attrs.Attr
	Extents       blockmap.Map
	Loaded, Stale bool
	Newest, Owned files.Clock
	Reloads       uint64
	Locked        bool
	Stage         filespb.Commit_Stage
	IsNew         bool
	// A file that is Removed cannot be committed, and keeps its changes in the volumes that it Wrote.
	Removed, Changed bool
	Wrote            []files.VolumeNumber
	// Interrupted is nil unless the last commit was refused. The other fields then describe the file
	// without its changes.
	Interrupted *Changes

	LastCopy  uint64
	Layers    []pagemerge.Layer
	Patches   []pagemerge.Patch
	Forgotten pagemerge.Extents

	HasLockTable bool
	Held, Lost   locks.Set
}

// Changes holds the uncommitted changes of a file whose commit was refused.
type Changes struct {
	Log     []byte
	Removed bool
}

// Handle is one open of a file.
type Handle struct {
	Inode                 files.Inode
	Write, Tracks, Failed bool
	// Continues overrides Failed for a process that restores the changes of an interrupted file.
	Continues bool
	// Owners has the last lock of each owner that has taken locks through the handle.
	Owners []locks.Lock
	// Ranges has the locks that belong to the handle.
	Ranges locks.Set
}

// Locks is what a node records of a file's advisory locks, for the process after a crash.
type Locks struct {
	Held, Lost locks.Set `json:",omitempty"`
	// ByHandle has both the held and the lost locks, keyed by the Label.Number of their handles.
	ByHandle map[uint64]locks.Set
}
