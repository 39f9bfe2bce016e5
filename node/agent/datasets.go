package agent

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"math"
	"strconv"
	"sync"

	"strake/client"
	"strake/client/dataset"
	"strake/internal/errs"
	wire "strake/proto/agent"
)

// maxPageNameBytes ends a listing early, so that its JSON stays below the limit of a reply
// even if every byte needs an escape.
const maxPageNameBytes = 2 << 20

// datasets are the open datasets. The workers of a data loader all open the same one, and
// share its extent map and its index pages.
type datasets struct {
	mu   sync.Mutex
	open map[datasetKey]*sharedDataset // guarded by mu
}

type datasetKey struct{ tenant, job, id, name, class string }

// sharedDataset is a dataset and the snapshot that holds it.
type sharedDataset struct {
	*dataset.Dataset
	snapshot   *client.Volume
	reader     batchReader
	key        datasetKey
	table      *datasets
	users      int // guarded by table.mu
	selections selections
}

// indexSource lets package dataset read its index through the node cache.
type indexSource struct {
	size   int64
	reader batchReader
}

func (s indexSource) Size() int64 { return s.size }

func (s indexSource) ReadBatch(ctx context.Context, ranges []client.Range) error {
	return s.reader.ReadBatchIn(ctx, "", ranges)
}

// attach makes v a dataset handle. The cell has just granted v's snapshot to the caller, so
// v may switch to an identical snapshot that the same tenant and job already have open. If attach fails, it
// closes v.
func (t *datasets) attach(ctx context.Context, cell *client.Cell, v *volume) error {
	key, own := datasetKey{cell.Tenant(), cell.Job(), v.id, v.Name(), v.class}, v.Volume
	shared := t.share(key, nil)
	if shared == nil {
		d, err := dataset.Open(ctx, indexSource{v.Size(), v.reader}, dataset.Options{Name: v.Name()})
		if err != nil {
			return errors.Join(err, own.CloseContext(ctx))
		}
		shared = t.share(key, &sharedDataset{Dataset: d, snapshot: own, reader: v.reader, key: key, table: t})
	}
	v.dataset, v.Volume, v.reader = shared, shared.snapshot, shared.reader
	if shared.snapshot != own {
		_ = own.CloseContext(ctx) // closing a snapshot does not fail
	}
	return nil
}

// share adds a user to the dataset with this key. If none is open, it registers fresh, which may be nil.
func (t *datasets) share(key datasetKey, fresh *sharedDataset) *sharedDataset {
	t.mu.Lock()
	defer t.mu.Unlock()
	d := cmp.Or(t.open[key], fresh)
	if d != nil {
		if t.open == nil {
			t.open = map[datasetKey]*sharedDataset{}
		}
		t.open[key] = d
		d.users++
	}
	return d
}

func (d *sharedDataset) release(ctx context.Context) error {
	d.table.mu.Lock()
	d.users--
	last := d.users == 0
	if last {
		delete(d.table.open, d.key)
	}
	d.table.mu.Unlock()
	if !last {
		return nil
	}
	return d.snapshot.CloseContext(ctx)
}

func (v *volume) index() (*dataset.Dataset, error) {
	if v.dataset == nil {
		return nil, errs.New(errs.InvalidArgument, "", "%s was not opened as a dataset", v.Name())
	}
	return v.dataset.Dataset, nil
}

func (c *session) datasetOf(handle uint32) (*dataset.Dataset, error) {
	v, err := held[*volume](c, handle)
	if err != nil {
		return nil, err
	}
	return v.index()
}

func (c *session) readSamples(ctx context.Context, r *request) error {
	t, err := c.targetOf(r)
	if err != nil {
		return err
	}
	defer t.buffer.release()
	want, err := wire.DecodeSamples(r.body)
	if err != nil {
		return err
	}
	buf, err := t.buffer.slice(want.At, want.Capacity)
	if err != nil {
		return err
	}
	if t.volume.samples != nil {
		return r.readIndexed(ctx, t, signed(want.Numbers), buf)
	}
	files, err := t.volume.files(ctx, want.Numbers)
	if err != nil {
		return err
	}
	if err := r.pack(files, buf); err != nil {
		return err
	}
	return t.volume.reader.ReadBatchIn(ctx, t.class, r.batch)
}

func (v *volume) files(ctx context.Context, samples []uint64) ([]dataset.Entry, error) {
	d, err := v.index()
	if err != nil {
		return nil, err
	}
	return d.Files(ctx, signed(samples))
}

func signed(samples []uint64) []int64 {
	numbers := make([]int64, len(samples))
	for i, n := range samples {
		numbers[i] = int64(min(n, math.MaxInt64))
	}
	return numbers
}

// pack lays files out back to back in buf. It sets r.batch to the reads, r.result to the
// lengths, and r.value to their sum.
func (r *request) pack(files []dataset.Entry, buf []byte) error {
	for _, f := range files {
		r.value += uint64(f.Size)
	}
	if err := r.checkRoom(buf); err != nil {
		return err
	}
	r.batch, r.result = r.batch[:0], make([]byte, 0, 8*len(files))
	for _, f := range files {
		r.result = wire.AppendNumbers(r.result, uint64(f.Size))
		if f.Size > 0 {
			r.batch, buf = append(r.batch, client.Range{Offset: f.Offset, Buf: buf[:f.Size:f.Size]}), buf[f.Size:]
		}
	}
	return nil
}

// checkRoom fails unless buf has room for the r.value bytes of a batch of samples.
func (r *request) checkRoom(buf []byte) error {
	if err := checkBatchBytes(r.value); err != nil {
		r.value = 0 // no buffer would be large enough
		return err
	}
	if r.value > uint64(len(buf)) {
		return errs.New(errs.TooLarge, "", "the samples have %d bytes, and the buffer has room for %d", r.value, len(buf)).WithHint("use a larger buffer")
	}
	return nil
}

func datasetMethods() methods {
	return methods{"dataset.lookup": method(lookUpEntry), "dataset.list": method(listDirectory), "dataset.names": method(listSamples)}
}

func entryOf(e dataset.Entry) wire.Entry {
	out := wire.Entry{Path: e.Name, Type: "file", Size: e.Size, Mode: uint32(e.Mode.Perm()), MTime: e.ModTime.Unix(), Target: e.Target}
	switch e.Mode.Type() {
	case fs.ModeDir:
		out.Type, out.FirstSample, out.Samples = "directory", &e.Number, &e.Files
	case fs.ModeSymlink:
		out.Type = "symlink"
	default:
		out.Sample, out.Offset = &e.Number, &e.Offset
	}
	return out
}

func lookUpEntry(ctx context.Context, c *session, p struct {
	Handle uint32
	Path   string
	Sample *int64
	Follow bool
}) (wire.Entry, error) {
	var e dataset.Entry
	d, err := c.datasetOf(p.Handle)
	switch {
	case err != nil:
	case p.Sample != nil:
		e, err = d.File(ctx, *p.Sample)
	case p.Follow:
		e, err = d.Resolve(ctx, p.Path)
	default:
		e, err = d.Lookup(ctx, p.Path)
	}
	return entryOf(e), err
}

type directoryPage struct {
	Entries []wire.Entry `json:"entries"`
	Next    string       `json:"next"`
}

func listDirectory(ctx context.Context, c *session, p struct {
	Handle      uint32
	Path, After string
	Limit       int
}) (directoryPage, error) {
	page := directoryPage{Entries: []wire.Entry{}}
	d, err := c.datasetOf(p.Handle)
	if err != nil {
		return page, err
	}
	last, err := strconv.ParseUint(cmp.Or(p.After, "0"), 10, 64)
	if err != nil || p.Limit < 0 {
		return page, errs.New(errs.InvalidArgument, "list "+p.Path, "after must be the next of an earlier result, and limit must not be negative")
	}
	dir, err := d.Resolve(ctx, p.Path)
	if err != nil {
		return page, err
	}
	limit, nameBytes := min(cmp.Or(p.Limit, wire.MaxPage), wire.MaxPage), 0
	for e, err := range d.List(ctx, dir, last) {
		if err != nil {
			return page, err
		}
		if len(page.Entries) == limit || nameBytes > maxPageNameBytes {
			page.Next = strconv.FormatUint(last, 10)
			break
		}
		page.Entries, last, nameBytes = append(page.Entries, entryOf(e)), e.ID, nameBytes+len(e.Name)+len(e.Target)
	}
	return page, nil
}

type samplePage struct {
	Names []string `json:"names"`
	Sizes []int64  `json:"sizes"`
}

func listSamples(ctx context.Context, c *session, p struct {
	Handle       uint32
	First, Count int64
}) (samplePage, error) {
	page := samplePage{[]string{}, []int64{}}
	d, err := c.datasetOf(p.Handle)
	if err != nil {
		return page, err
	}
	if p.First < 0 || p.First > d.Len() || p.Count < 0 {
		return page, errs.New(errs.OutOfRange, "", "%d samples from number %d are outside the dataset's %d", p.Count, p.First, d.Len())
	}
	nameBytes := 0
	for e, err := range d.Range(ctx, p.First, p.First+min(p.Count, wire.MaxPage, d.Len()-p.First)) {
		if err != nil || nameBytes > maxPageNameBytes {
			return page, err
		}
		page.Names, page.Sizes, nameBytes = append(page.Names, e.Name), append(page.Sizes, e.Size), nameBytes+len(e.Name)
	}
	return page, nil
}
