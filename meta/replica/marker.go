package replica

import (
	"bytes"
	"encoding/json"

	"strake/internal/errs"
	"strake/internal/vfs"
	"strake/meta/replica/smallfile"
)

const markerFile = "member"

// marker records which member owns the directory. It is written with the first raft state and never removed. This
// distinguishes a directory that lost its state from one that never had any, which matters because a member that
// forgot its votes must not vote again.
type marker struct {
	Member    string // the raft id; empty if the directory never belonged to a member
	Cell      uint64 // 0 while the cell has not formed
	Directory uint64 // random ID, chosen when the marker is first written
	Life      uint64 // incarnation; grows at each start and periodically while the member runs
}

func readMarker(fs vfs.FS) (marker, error) {
	body, err := smallfile.Read(fs, markerFile)
	if err != nil || body == nil {
		return marker{}, err
	}
	var m marker
	if err := decodeSmall(body, &m); err != nil {
		return marker{}, errs.Wrap(err, "read the marker")
	}
	return m, nil
}

// decodeSmall decodes the body of a small file whose checksum has been verified. It rejects unknown fields, because a
// newer program wrote them and the next update of the file would lose them. Error: Version.
func decodeSmall(body []byte, to any) error {
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	err := d.Decode(to)
	if err == nil && d.InputOffset() != int64(len(body)) {
		err = errs.New(errs.Version, "", "%d trailing bytes", int64(len(body))-d.InputOffset())
	}
	return errs.As(err, errs.Version, "it was written by a different version of strake")
}

func writeMarker(fs vfs.FS, m marker) error {
	body, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return smallfile.Write(fs, markerFile, body)
}
