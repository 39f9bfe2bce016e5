package version

import "regexp"

// OldestPeerRelease is the oldest release whose servers, agents and mounts this one works with.
const OldestPeerRelease = "0.6.0"

var beforeOldestPeer = regexp.MustCompile(`^v?0\.[1-5]\.`)

// IsTooOld reports whether a program's version names a release before OldestPeerRelease. A build can have any
// version, so one that names no release is accepted.
func IsTooOld(version string) bool { return beforeOldestPeer.MatchString(version) }
