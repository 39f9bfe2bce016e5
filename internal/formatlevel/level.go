package formatlevel

// Level is a format level. Each level includes all lower ones.
type Level uint32

const (
	// LastAutomatic is the level of release 0.4.0. A cell reaches the levels up to this one when a
	// feature first needs them, because released programs rely on that.
	LastAutomatic Level = 11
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
	// OldestPeer is the level of release 0.6.0. A server that does not support it is refused.
	OldestPeer Level = 13
	// Newest is the highest level that this program supports.
	Newest = SafeDefaults
)

// features lists the features that require each level above LastAutomatic. Scripts read the names.
var features = []struct {
	level Level
	name  string
}{
	{BlockHashes, "block hashes"},
	{ReplicaRenames, "reused names in standbys"},
	{Rewinds, "sharing with earlier dataset versions"},
	{FileQuotas, "quotas in file systems"},
	{SafeDefaults, "stricter checks of tenants, backups and quotas"},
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

// OldestRelease returns the oldest numbered release that supports level l.
func (l Level) OldestRelease() string {
	switch {
	case l < LastAutomatic:
		return "0.3.0"
	case l == LastAutomatic:
		return "0.4.0"
	case l == BlockHashes:
		return "0.5.0"
	case l < SafeDefaults:
		return "0.6.0"
	}
	return "0.7.0"
}
