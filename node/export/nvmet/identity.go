package nvmet

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"

	"strake/client"
)

const nqnPrefix = "nqn.2026-01.strake:"

// identity is how initiators recognize a volume. Every gateway derives the same one. The
// derivation is frozen: initiators keep these values in their configuration.
type identity struct {
	nqn    string // derived from the volume's name
	serial string // derived from the name
	uuid   string // identifies the data, so it changes when a volume is replaced or rolled back
}

// identify derives the identity of the volume or snapshot with this name and id.
func identify(cell, name string, id uint64) identity {
	nqn := nqnPrefix + cell + ":" + strings.ReplaceAll(name, "/", ":")
	kind := "volume"
	if isSnapshot(name) {
		kind = "snapshot"
	}
	serial := sha256.Sum256([]byte(nqn))
	if len(nqn) > maxNQN {
		nqn = fmt.Sprintf("%s+%x", nqn[:maxNQN-17], serial[:8])
	}
	u := sha256.Sum256(fmt.Appendf(nil, "strake %s %s %d", cell, kind, id))
	u[6], u[8] = u[6]&0x0f|0x80, u[8]&0x3f|0x80 // version 8 of RFC 9562
	return identity{nqn: nqn, serial: fmt.Sprintf("%x", serial[:10]), uuid: fmt.Sprintf("%x-%x-%x-%x-%x", u[:4], u[4:6], u[6:8], u[8:10], u[10:16])}
}

func isSnapshot(name string) bool { return strings.Contains(name, "@") }

// source is the volume or snapshot behind an export.
type source struct {
	name string // in canonical form
	id   uint64
	size int64
}

func lookUp(ctx context.Context, cell *client.Cell, name string) (source, error) {
	if isSnapshot(name) {
		s, err := cell.Snapshot(ctx, name)
		return source{s.Name, s.ID, s.Size}, err
	}
	v, err := cell.Volume(ctx, name)
	return source{v.Name, v.ID, v.Size}, err
}
