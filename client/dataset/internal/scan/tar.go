package scan

import (
	"archive/tar"
	"bytes"
	"fmt"
	"hash/maphash"
	"io"
	"path"
	"slices"
	"strings"

	"strake/client/dataset/internal/tarfmt"
)

const (
	// MaxLinks is how many fields of one sample may be links.
	MaxLinks = 128
	// EmptyTarBytes is the size of a tar file without members, as tar and Python write it.
	EmptyTarBytes = 10240
	// MaxFields is how many fields one sample may have.
	MaxFields = 1 << 16
	// rememberedMembers is how many members at the start of a tar the scan remembers. Only those can be
	// link targets, and only they are checked for being separated from the rest of their sample.
	rememberedMembers = 1 << 19
)

// tarScan is the state of the scan of one tar file.
type tarScan struct {
	in    *input
	found func(Sample)

	hasFiles, hasSamples bool
	lastMemberEnd        int64 // without its padding

	// These describe the current sample, which exists if it has fields.
	sample   Sample
	key      string
	fields   map[string]bool
	repeated bool // An earlier sample had the same key.

	// These remember earlier members by their hashes, which take less memory than their names.
	seeds   [2]maphash.Seed
	targets map[nameHash]Extent // the data of members, by path
	seen    map[nameHash]bool   // keys, and pairs of a key and a field
}

// nameHash is long enough for two names never to share one.
type nameHash [2]uint64

func (t *tarScan) hash(name string) nameHash {
	return nameHash{maphash.String(t.seeds[0], name), maphash.String(t.seeds[1], name)}
}

// scanTar finds the samples in one or more concatenated tar archives.
func scanTar(in *input, found func(Sample)) error {
	t := &tarScan{in: in, found: found, fields: map[string]bool{}, targets: map[nameHash]Extent{}, seen: map[nameHash]bool{},
		seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}}
	if !in.fill() {
		return broken("it is empty, which no tar file is; get a complete copy")
	}
	for skipZeros(in) {
		if err := t.archive(); err != nil {
			return err
		}
	}
	switch {
	case t.hasSamples && in.zeros.cutTar(t.lastMemberEnd):
		return broken("it has only zeros from byte %d on, as an unfinished download does; get a complete copy, or pack it again", in.zeros.dataEnd)
	case t.hasSamples:
		return nil
	case t.hasFiles:
		return ErrNoSamples
	case in.offset > EmptyTarBytes:
		return broken("it holds no files in its %d bytes; get a complete copy", in.offset)
	}
	return nil
}

// skipZeros skips the padding after an archive, and reports whether anything follows.
func skipZeros(in *input) bool {
	for in.fill() && in.unread[0] == 0 {
		in.take(len(in.unread) - len(bytes.TrimLeft(in.unread, "\x00")))
	}
	return in.fill()
}

// archive scans up to an end marker.
func (t *tarScan) archive() error {
	r := tar.NewReader(t.in)
	for start := t.in.offset; ; {
		h, err := r.Next()
		switch {
		case err == io.EOF && t.in.offset > start:
			t.endSample()
			return nil
		case err == io.EOF || err == io.ErrUnexpectedEOF:
			return broken("it is truncated after %d bytes, or is not a tar file; get a complete copy", t.in.offset)
		case err != nil && err != tar.ErrInsecurePath, start%tarfmt.Block != 0:
			return broken("it has no valid tar header at byte %d; get an intact copy", start)
		case isSparse(h):
			return fmt.Errorf("its member %.100q is a sparse file; pack it without `tar --sparse`", h.Name)
		}
		data := Extent{t.in.offset, dataSize(h)}
		if data.Length > MaxSampleBytes {
			return errTooLarge
		}
		t.lastMemberEnd = data.Offset + data.Length
		end := tarfmt.Round(t.lastMemberEnd)
		if err := t.member(h, Extent{start, end - start}, data); err != nil {
			return err
		}
		start = end
	}
}

// member adds a member, which takes up the extent whole, to its sample.
func (t *tarScan) member(h *tar.Header, whole, data Extent) error {
	resolved := isRegular(h)
	t.hasFiles = t.hasFiles || resolved
	if isLink(h) {
		data, resolved = t.targets[t.hash(linkTarget(h))]
	}
	if resolved && len(t.targets) < rememberedMembers {
		t.targets[t.hash(path.Join("/", h.Name))] = data
	}
	key, field := splitKey(h)
	if field == "" {
		return nil
	}
	if strings.HasPrefix(key, "__") && isReserved(key+"."+field) {
		t.endSample() // Fields does not skip such a member, because an index of release 0.6.0 has it in a sample.
		return nil
	}
	if !resolved {
		return fmt.Errorf("its member %.100q is a link, but not to an earlier one of its first %d files; "+
			"pack it with `tar --dereference --hard-dereference`", h.Name, rememberedMembers)
	}
	if key != t.key {
		t.endSample()
		t.key, t.sample.Offset, t.repeated = key, whole.Offset, t.seen[t.hash(key)]
	}
	// Concatenated archives may use a key again, with the same fields.
	pair := t.hash(key + "\x00" + field)
	if t.fields[field] || t.repeated && !t.seen[pair] {
		return fmt.Errorf("its member %.100q occurs twice, or apart from the other files of its sample; pack it with `tar --sort=name`", h.Name)
	}
	if len(t.targets) < rememberedMembers || t.seen[t.hash(key)] {
		t.seen[t.hash(key)], t.seen[pair] = true, true
	}
	t.fields[field] = true
	t.sample.HasParquet = t.sample.HasParquet || strings.EqualFold(path.Ext(h.Name), ".parquet")
	t.sample.Length = whole.Offset + whole.Length - t.sample.Offset
	if isLink(h) {
		t.sample.Links = append(t.sample.Links, data)
	}
	return t.checkLimits()
}

func (t *tarScan) checkLimits() error {
	if len(t.fields) > MaxFields || len(t.sample.Links) > MaxLinks {
		return fmt.Errorf("its sample %.100q has more than %d files or %d links", t.key, MaxFields, MaxLinks)
	}
	if t.sample.Size() > MaxSampleBytes {
		return errTooLarge
	}
	return nil
}

func (t *tarScan) endSample() {
	if len(t.fields) > 0 {
		t.hasSamples = true
		t.found(t.sample)
	}
	t.sample, t.key = Sample{}, ""
	clear(t.fields)
}

// splitKey splits a member's path at the first dot of its base name. The field is empty if the
// member belongs to no sample, because it is hidden, has no extension or is not a file.
func splitKey(h *tar.Header) (key, field string) {
	parts := slices.DeleteFunc(strings.Split(h.Name, "/"), func(part string) bool { return part == "" || part == "." })
	if len(parts) == 0 || !isRegular(h) && !isLink(h) {
		return "", ""
	}
	stem, field, _ := strings.Cut(parts[len(parts)-1], ".")
	if stem == "" {
		return "", ""
	}
	parts[len(parts)-1] = stem
	return strings.Join(parts, "/"), strings.ToLower(field)
}

// isReserved reports whether the first part of a clean path has the form __NAME__, which WebDataset
// reserves for metadata.
func isReserved(name string) bool {
	top, _, _ := strings.Cut(name, "/")
	return len(top) >= len("____") && strings.HasPrefix(top, "__") && strings.HasSuffix(top, "__")
}

func isRegular(h *tar.Header) bool { return h.Typeflag == tar.TypeReg || h.Typeflag == tar.TypeCont }

func isLink(h *tar.Header) bool { return h.Typeflag == tar.TypeLink || h.Typeflag == tar.TypeSymlink }

func isSparse(h *tar.Header) bool {
	for key := range h.PAXRecords {
		if strings.HasPrefix(key, "GNU.sparse.") {
			return true
		}
	}
	return h.Typeflag == tar.TypeGNUSparse
}

// dataSize returns how many bytes follow a header. Some types have none, whatever their size says.
func dataSize(h *tar.Header) int64 {
	switch h.Typeflag {
	case tar.TypeLink, tar.TypeSymlink, tar.TypeChar, tar.TypeBlock, tar.TypeDir, tar.TypeFifo:
		return 0
	}
	return h.Size
}

// linkTarget returns the path that a link leads to, with a leading slash.
func linkTarget(h *tar.Header) string {
	if h.Typeflag == tar.TypeSymlink && !path.IsAbs(h.Linkname) {
		return path.Join("/", path.Dir(h.Name), h.Linkname)
	}
	return path.Join("/", h.Linkname)
}
