package scan

import (
	"archive/tar"
	"bytes"
	"io"
)

// Field is a member of a tar sample. Its extent is relative to the sample's bytes.
type Field struct {
	Name string
	Extent
}

// Size returns the number of a sample's bytes, which are its own extent followed by its links.
func (s Sample) Size() int64 {
	size := s.Length
	for _, link := range s.Links {
		size += link.Length
	}
	return size
}

// Fields parses the bytes of a tar sample, and reports whether they form a valid sample.
func (s Sample) Fields(data []byte) (key string, fields []Field, ok bool) {
	if int64(len(data)) != s.Size() {
		return "", nil, false
	}
	members := bytes.NewReader(data[:s.Length])
	links, linkOffset := s.Links, s.Length
	for r := tar.NewReader(members); ; {
		h, err := r.Next()
		if err != nil && err != tar.ErrInsecurePath {
			return key, fields, err == io.EOF && len(fields) > 0 && len(links) == 0
		}
		memberKey, name := splitKey(h)
		if name == "" {
			continue
		}
		if key != "" && memberKey != key || isLink(h) && len(links) == 0 || isSparse(h) {
			return "", nil, false
		}
		content := Extent{s.Length - int64(members.Len()), h.Size}
		if isLink(h) {
			content = Extent{linkOffset, links[0].Length}
			links, linkOffset = links[1:], linkOffset+content.Length
		}
		key, fields = memberKey, append(fields, Field{name, content})
	}
}
