package parquet

import (
	"fmt"
	"strings"

	"strake/client/dataset/internal/scan"
	"strake/client/dataset/internal/tarfmt"
)

// jsonMember holds all of a row but its binary values.
const jsonMember = "json"

// shard writes rows as the samples of a WebDataset shard. A sample's key is the number of its row.
type shard struct {
	out     []byte
	start   int    // where the current sample begins in out
	key     string // with its dot
	members map[string]bool
}

func (s *shard) beginSample(out []byte, row int64) {
	s.out, s.start, s.key = out, len(out), fmt.Sprintf("%09d.", row)
	clear(s.members)
}

// add writes a binary value.
func (s *shard) add(member, data []byte) error {
	switch name := string(member); {
	case name == "" || name == jsonMember || name == "__key__" || name == "__url__" || s.members[name]:
		return unsupported("its member would have the name %q, which is taken", name)
	case len(s.members)+1 >= scan.MaxFields || len(s.out)-s.start+len(data) > maxRowBytes:
		return unsupported("the row's binary values exceed the limit of %d values or %d bytes", scan.MaxFields-1, maxRowBytes)
	default:
		s.members[name] = true
		s.write(name, data)
		return nil
	}
}

// endSample writes the last member, and returns the output with the sample appended.
func (s *shard) endSample(json []byte) []byte {
	s.write(jsonMember, json)
	return s.out
}

func (s *shard) write(member string, data []byte) {
	size := int64(len(data))
	s.out = tarfmt.Header{Type: tarfmt.TypeFile, Name: s.key + member, Size: size, Mode: 0o644}.Append(s.out)
	s.out = append(append(s.out, data...), make([]byte, tarfmt.Round(size)-size)...)
}

// memberName returns a field's name as readers of shards will report it. They turn it to lower case,
// and would take a slash for a directory.
func memberName(field string) string {
	return strings.NewReplacer("%", "%25", "/", "%2f", "\x00", "%00").Replace(strings.ToLower(field))
}
