package filetree

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sort"

	"strake/client"
	"strake/files"
	"strake/files/journal"
	"strake/files/names"
	"strake/internal/errs"
	"strake/internal/layout"
)

// Volume is what an image is made of. Its methods are those of client.Volume.
type Volume interface {
	Size() int64
	Locate(ctx context.Context, off, n int64, into []client.Location) ([]client.Location, error)
	ReadAtContext(ctx context.Context, p []byte, off int64) (int, error)
}

// Source is an open snapshot of a file system. While it is open, the cell keeps its data.
type Source struct {
	cell   *client.Cell
	tenant string
	id     uint64
	index  *client.Volume
	used   map[uint64][]client.Extent // by data volume; sorted, and merged
	ends   map[uint64]files.Position
}

// Open opens a snapshot of the file system with the given ID.
func Open(ctx context.Context, cell *client.Cell, id uint64, snapshot layout.VolumeName) (*Source, error) {
	s := &Source{cell: cell, tenant: snapshot.Tenant, id: id, used: map[uint64][]client.Extent{}, ends: map[uint64]files.Position{}}
	var err error
	s.index, err = cell.Internal().OpenFileVolume(ctx, snapshot.Tenant+"/"+snapshot.Volume+"@"+snapshot.Snapshot, files.OpenOptions{})
	if err != nil {
		return nil, err
	}
	tree, err := journal.Read(ctx, indexReader{s.index})
	if err != nil {
		s.Close(ctx)
		return nil, err
	}
	view := names.NewView(tree, names.Settings{})
	for _, attr := range view.Files() {
		file := view.Extents(files.Inode(attr.Inode))
		for _, e := range file.Extents {
			s.used[e.Volume] = append(s.used[e.Volume], client.Extent{Offset: int64(e.Address * files.BlockSize), Length: int64(e.Count * files.BlockSize)})
		}
		for _, p := range file.Positions {
			s.ends[p.Volume] = files.Position{Epoch: p.Epoch, Seq: p.Seq}
		}
	}
	for number, list := range s.used {
		s.used[number] = merge(list)
	}
	return s, nil
}

// ReadIndex returns the present index of a file system.
func ReadIndex(ctx context.Context, cell *client.Cell, name layout.VolumeName) (*names.View, error) {
	index, err := cell.Internal().OpenFileVolume(ctx, name.Tenant+"/"+name.Volume, files.OpenOptions{})
	if err != nil {
		return nil, err
	}
	defer index.CloseContext(ctx) // It is read-only, so nothing can be lost.
	tree, err := journal.Read(ctx, indexReader{index})
	if err != nil {
		return nil, err
	}
	return names.NewView(tree, names.Settings{}), nil
}

// indexReader implements journal.Reader.
type indexReader struct{ volume *client.Volume }

func (r indexReader) ReadAt(ctx context.Context, p []byte, off int64) error {
	_, err := r.volume.ReadAtContext(ctx, p, off)
	return err
}

// merge sorts extents, and joins those that touch. The extents of a hard-linked file appear once for each name.
func merge(list []client.Extent) (merged []client.Extent) {
	slices.SortFunc(list, func(a, b client.Extent) int { return cmp.Compare(a.Offset, b.Offset) })
	for _, e := range list {
		if last := len(merged) - 1; last >= 0 && merged[last].End() >= e.Offset {
			merged[last].Length = max(merged[last].Length, e.End()-merged[last].Offset)
		} else {
			merged = append(merged, e)
		}
	}
	return merged
}

// Close releases the snapshot.
func (s *Source) Close(ctx context.Context) { _ = s.index.CloseContext(ctx) } // it is read-only, so nothing can be lost

// Index returns the index volume.
func (s *Source) Index() *client.Volume { return s.index }

// DataVolumes returns the numbers of the data volumes that the snapshot needs, in order, and the bytes of its files.
func (s *Source) DataVolumes() (numbers []uint64, bytes int64) {
	for _, list := range s.used {
		for _, e := range list {
			bytes += e.Length
		}
	}
	return slices.Sorted(maps.Keys(s.used)), bytes
}

// Data is the part of a data volume that a snapshot has. The rest reads as zeros.
type Data struct {
	*client.Volume
	Used []client.Extent
}

// Data opens a data volume, which the caller must close.
func (s *Source) Data(ctx context.Context, number uint64) (*Data, error) {
	v, err := s.cell.Internal().OpenFileVolume(ctx, s.tenant+"/"+files.DataVolume(s.id, files.VolumeNumber(number)), files.OpenOptions{Data: true})
	if err != nil {
		return nil, err
	}
	end := v.Position() // for the ID of the volume
	end.Epoch, end.Seq = s.ends[number].Epoch, s.ends[number].Seq
	if err := v.CatchUp(ctx, end); err != nil {
		_ = v.CloseContext(ctx) // it is read-only, so nothing can be lost
		return nil, err
	}
	return &Data{v, s.used[number]}, nil
}

// within returns the used parts of a range.
func (d *Data) within(off, n int64) (parts []client.Extent) {
	first := sort.Search(len(d.Used), func(i int) bool { return d.Used[i].End() > off })
	for _, e := range d.Used[first:] {
		if e.Offset >= off+n {
			break
		}
		from := max(e.Offset, off)
		parts = append(parts, client.Extent{Offset: from, Length: min(e.End(), off+n) - from})
	}
	return parts
}

// Locate implements Volume.
func (d *Data) Locate(ctx context.Context, off, n int64, into []client.Location) (_ []client.Location, err error) {
	for _, e := range d.within(off, n) {
		before, missing := len(into), e.Length
		if into, err = d.Volume.Locate(ctx, e.Offset, e.Length, into); err != nil {
			return nil, err
		}
		for _, l := range into[before:] {
			missing -= l.Length
		}
		if missing != 0 {
			return nil, errs.New(errs.Corrupt, "", "%s lacks data of a file", d.Name()).WithHint("`strake fs check` names the file")
		}
	}
	return into, nil
}

// ReadAtContext implements Volume.
func (d *Data) ReadAtContext(ctx context.Context, p []byte, off int64) (int, error) {
	var batch []client.Range
	var done int64
	for _, e := range d.within(off, int64(len(p))) {
		clear(p[done : e.Offset-off])
		done = e.End() - off
		batch = append(batch, client.Range{Offset: e.Offset, Buf: p[e.Offset-off : done]})
	}
	clear(p[done:])
	return len(p), d.ReadBatch(ctx, batch)
}
