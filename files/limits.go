package files

import (
	"fmt"
	"time"

	"strake/internal/layout"
)

// The versions of the stored format: see packages journal and names. An index gets a later version only once it holds
// something that needs it, which FormatAnnotation must allow.
const (
	FirstFormat   = 1
	LinksFormat   = 2 // hard links, pipes, sockets and extended attributes
	ACLFormat     = 3 // ACLs and the quotas of directories
	FormatVersion = ACLFormat
)

// BlockSize is the unit of extents and addresses, in bytes.
const BlockSize = layout.BlockSize

// The limits that docs/reference/limits.md states.
const (
	MaxName       = 255     // bytes
	MaxTarget     = 4095    // bytes of a symbolic link
	MaxDepth      = 1024    // of a new directory
	MaxFileBytes  = 1 << 50 // 1 PiB
	MaxExtents    = 1 << 20 // of one file
	MaxNames      = 20_000_000
	MaxIndexBytes = 2 << 30
	MaxNodes      = 4096
	MaxVolumes    = 2 * MaxNodes
	MaxOpen       = 3 << 15  // files on one node, of which one user may have 65,536
	MaxLinks      = 65000    // names of one inode
	MaxXattrBytes = 32 << 10 // the names and values of one inode's extended attributes
	MaxQuotas     = 10_000   // of users and groups, and as many of directories
	MaxReclaimed  = 50_000   // the advisory locks that a node can take into its next session
	MaxLocks      = 1024     // the advisory locks of one node on one file
)

// The sizes of the volumes, which are thin and count towards no quota.
const (
	IndexVolumeBytes = 16 << 30
	DataVolumeBytes  = 64 << 40
)

// OverdraftTime is how long a data volume may use the margin after its node has asked for that.
const OverdraftTime = 5 * time.Second

// QuotasAtOnce bounds the number of quotas that one call sets.
const QuotasAtOnce = 500

// QuotaXattr is a virtual extended attribute of every file in a mount. Reading it returns the caller's quotas.
const QuotaXattr = "strake.quota"

// Slots is the number of changes that a node can have in flight.
const Slots = 64

// PageEntries is the most entries that one List returns.
const PageEntries = 1024

// NameLease is the longest lease on a node's cached names, and so how long a paused node can delay a change.
const NameLease = 500 * time.Millisecond

// DirectoryLease is the shortest lease on cached names.
const DirectoryLease = 50 * time.Millisecond

// DirectoryAge is how long a node may show a directory's times without a lease on them, from the start of the call that has
// found it. That applies in a cache, and to nodes before release 0.7.0.
const DirectoryAge = 500 * time.Millisecond

// LogStalled is the problem that a name server reports while a write of its log hangs. The leader acts on this text, so it does not change.
const LogStalled = "a write of its index makes no progress"

// RestoreAnnotation identifies the archive that a file system came from. Its value begins with Restoring until all files are there.
const RestoreAnnotation, Restoring = "restore", "incomplete:"

// CheckedAnnotation records that a file system has passed a check since its index was last set back to an older
// state, by a metadata restore or an accepted loss.
const CheckedAnnotation = "checked"

// FormatAnnotation holds the highest format version that the index may use, in decimal. The default is
// FirstFormat.
const FormatAnnotation = "format"

// DataVolume returns the name of a file system's nth data volume, without the tenant.
func DataVolume(fileSystem uint64, n VolumeNumber) string {
	return fmt.Sprintf("fs-data.%d.%d", fileSystem, n)
}

// DataVolumeNumber returns the n of a name that DataVolume has returned.
func DataVolumeNumber(name string) (n VolumeNumber, ok bool) {
	var fileSystem uint64
	_, err := fmt.Sscanf(name, "fs-data.%d.%d", &fileSystem, &n)
	return n, err == nil
}

// RestoreEpochs is the minimum amount by which a metadata restore advances each volume's epoch. Normal use
// never gets that far, so an epoch of at least this value shows that the volume has been through a restore.
const RestoreEpochs = 1 << 32

// Blocks returns the number of blocks needed to hold the given number of bytes.
func Blocks(bytes uint64) uint64 { return (bytes + BlockSize - 1) / BlockSize }

// XattrPrefix begins the names of the only extended attributes that a file system stores, apart from ACLs.
const XattrPrefix = "user."
