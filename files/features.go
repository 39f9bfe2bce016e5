package files

import "strings"

// Features is a set of the things in an index that every node must honor. A node that ignored ACLs would give a file's
// group the rights of the mask, and one that ignored the quotas of directories would write beyond them.
type Features uint32

// The values are sent to the name server.
const (
	ACLs Features = 1 << iota
	DirectoryQuotas

	AllFeatures = ACLs | DirectoryQuotas
)

// String names the features for a message.
func (f Features) String() string {
	var names []string
	if f&ACLs != 0 {
		names = append(names, "ACLs")
	}
	if f&DirectoryQuotas != 0 {
		names = append(names, "quotas on directories")
	}
	return strings.Join(names, " and ")
}

// FeaturesHint says how a node comes to honor all features. The kernel agrees on ACLs only when a mount is made, so
// replacing the mount's process is not enough.
const FeaturesHint = "upgrade that node to release 0.7.0 or later; if it is a mount that an earlier release has made, unmount it and mount it again"
