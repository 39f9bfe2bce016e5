package pb

import "crypto/sha256"

// MaxLeaves is the most leaves in one request.
const MaxLeaves = 256

// Valid reports whether all three hashes have the right length.
func (l *Leaf) Valid() bool {
	return len(l.GetKey().GetLocations()) == sha256.Size && len(l.HashV1) == sha256.Size && len(l.HashV2) == sha256.Size
}
