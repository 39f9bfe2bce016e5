package version

// Level is a format level. Each level includes all lower ones.
type Level uint32

const (
	// Base is the level to which a leader raises a cell of an early release. It is the level of release 0.4.0.
	Base Level = 11
	// BlockHashes lets chunk servers store a second hash of each block.
	BlockHashes Level = 12
	// ReplicaRenames lets a standby rename the snapshots and tags of its replicas.
	ReplicaRenames Level = 12
	// Rewinds lets a dataset's new version share data with a base that later imports have changed.
	Rewinds Level = 13
	// FileQuotas lets a file system limit its users and groups.
	FileQuotas Level = 13
	// SafeDefaults says that every server runs release 0.7.0 or later. It turns on the checks of that
	// release that need new records or request fields.
	SafeDefaults Level = 14
	// ACLs lets a file system have ACLs, and quotas on directories.
	ACLs Level = 14
	// OldestPeerLevel is the level of release 0.6.0. A server that does not support it is refused.
	OldestPeerLevel Level = 13
	// Newest is the highest level that this program supports.
	Newest = SafeDefaults
)

// features lists the features that require each level above Base. Scripts read the names.
var features = []struct {
	level Level
	name  string
}{
	{BlockHashes, "block hashes"},
	{ReplicaRenames, "reused names in standbys"},
	{Rewinds, "sharing with earlier dataset versions"},
	{FileQuotas, "quotas in file systems"},
	{SafeDefaults, "stricter checks of tenants, backups and quotas"},
	{ACLs, "ACLs and quotas on directories"},
}

// Off returns the names of this program's features that are off at level l.
func (l Level) Off() (names []string) {
	for _, f := range features {
		if f.level > l {
			names = append(names, f.name)
		}
	}
	return names
}

// OldestRelease returns the oldest release that supports level l, and that can run beside this one.
func (l Level) OldestRelease() string {
	if l <= OldestPeerLevel {
		return "0.6.0"
	}
	return "0.7.0"
}
