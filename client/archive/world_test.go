package archive_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"strake/client"
	"strake/client/archive"
	"strake/client/archive/jobs"
	"strake/client/janitor"
	"strake/client/s3"
	"strake/e2e/inprocess"
	"strake/internal/errs"
	"strake/internal/network/memnet"
	"strake/proto/pb"
)

// These tests put a bucket in memory behind the store, so that they can stop a process at any
// request and order the requests of several. Package e2e/archive tests against a real S3 server.

// bucket is an object store in memory.
type bucket struct {
	mu      sync.Mutex
	objects map[string][]byte
}

func (b *bucket) snapshot() map[string][]byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.objects)
}

func (b *bucket) set(key string, data []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.objects[key] = data; data == nil {
		delete(b.objects, key)
	}
}

func (b *bucket) keys(part string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(b.snapshot())), func(key string) bool { return !strings.Contains(key, part) })
}

// process is one client's view of a bucket.
type process struct {
	*bucket
	before func(request string) error // may be nil
	moved  int64                      // bytes in both directions; guarded by mu
}

func (p *process) store() *archive.Store { return archive.NewStore(p, "p/") }

// request runs f on the objects, unless before refuses.
func (p *process) request(verb, key string, f func() error) error {
	if p.before != nil {
		if err := p.before(verb + " " + key); err != nil {
			return err
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return f()
}

func (p *process) URL(key string) string { return "s3://bucket/" + key }

func (p *process) read(verb, key string) (data []byte, err error) {
	err = p.request(verb, key, func() error {
		if data = p.objects[key]; data == nil {
			return errs.As(s3.ErrMissing, errs.NotFound, "")
		}
		return nil
	})
	return data, err
}

func (p *process) Stat(_ context.Context, key string) (s3.Object, error) {
	data, err := p.read("HEAD", key)
	return s3.Object{Key: key, Size: int64(len(data))}, err
}

func (p *process) Get(_ context.Context, key string, off, n int64, read func(io.Reader) error) error {
	data, err := p.read("GET", key)
	if err != nil {
		return err
	}
	if size := int64(len(data)); n > 0 {
		data = data[min(off, size):min(off+n, size)]
	}
	p.mu.Lock()
	p.moved += int64(len(data))
	p.mu.Unlock()
	return read(bytes.NewReader(data))
}

func (p *process) Put(_ context.Context, key string, parts ...[]byte) error {
	return p.request("PUT", key, func() error {
		p.objects[key] = bytes.Join(parts, nil)
		p.moved += int64(len(p.objects[key]))
		return nil
	})
}

func (p *process) PutNew(_ context.Context, key string, data []byte) error {
	return p.request("PUT", key, func() error {
		if p.objects[key] != nil {
			return errs.Conflict
		}
		p.objects[key] = data
		return nil
	})
}

func (p *process) Delete(_ context.Context, key string) error {
	return p.request("DELETE", key, func() error { delete(p.objects, key); return nil })
}

// List takes a request for each key, so that a listing is no more atomic than S3 promises.
func (p *process) List(_ context.Context, prefix string, recursive bool) iter.Seq2[s3.Object, error] {
	return func(yield func(s3.Object, error) bool) {
		for after := ""; ; {
			var next s3.Object
			err := p.request("LIST", prefix, func() error {
				for key, data := range p.objects {
					rest, ok := strings.CutPrefix(key, prefix)
					if i := strings.Index(rest, "/"); ok && i >= 0 && !recursive {
						key = prefix + rest[:i+1]
					}
					if ok && key > after && (next.Key == "" || key < next.Key) {
						next = s3.Object{Key: key, Size: int64(len(data))}
					}
				}
				return nil
			})
			if after = next.Key; after == "" && err == nil || !yield(next, err) || err != nil {
				return
			}
		}
	}
}

var errKilled = errs.New(errs.Unavailable, "", "the process was killed")

// killedAt returns a store whose nth request, and every later one, is not sent.
func (w *world) killedAt(n int) *archive.Store {
	var mu sync.Mutex
	return (&process{bucket: w.bucket, before: func(string) error {
		mu.Lock()
		defer mu.Unlock()
		if n--; n < 0 {
			return errKilled
		}
		return nil
	}}).store()
}

// world is a cell on fake time, and a bucket.
type world struct {
	*testing.T
	servers *inprocess.Cell
	cell    *client.Cell
	janitor atomic.Pointer[janitor.Janitor] // of the chunk servers
	bucket  *bucket
	store   *archive.Store

	jobsUseBucket bool // the chunk servers find the bucket in memory under any URL
	// jobRequest, if set, sees each request of a job with the file of its credentials, and may refuse it. jobBytes counts what they move.
	jobRequest atomic.Pointer[func(credentials, request string) error]
	jobBytes   atomic.Int64
}

// bucketJobs runs the jobs of a chunk server on the world's bucket.
type bucketJobs struct {
	jobs.Server
	w *world
}

func (b bucketJobs) RunArchiveJob(ctx context.Context, r *pb.RunArchiveJobRequest) (*pb.RunArchiveJobReply, error) {
	cell, err := b.Dial(ctx, "archiving")
	if err != nil {
		return nil, err
	}
	defer cell.Close()
	objects := &process{bucket: b.w.bucket}
	defer func() { b.w.jobBytes.Add(objects.moved) }()
	return jobs.Runner{Open: func(p client.Policy) (store *archive.Store, err error) {
		if see := b.w.jobRequest.Load(); see != nil {
			objects.before = func(request string) error { return (*see)(p.CredentialsFile, request) }
		}
		if strings.HasPrefix(p.URL, "s3://missing/") {
			objects.before = func(string) error { return errs.New(errs.NotFound, "", "there is no such bucket") }
		}
		store = archive.NewStore(objects, strings.TrimPrefix(p.URL, "s3://bucket/"))
		if p.KeyFile != "" {
			_, err = store.UseKeyFile(p.KeyFile)
		}
		return store, err
	}}.Run(ctx, cell, r), nil
}

// withPolicies is inWorld for a cell whose policies archive to the bucket.
func withPolicies(t *testing.T, test func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, bucket: &bucket{objects: map[string][]byte{}}, jobsUseBucket: true}
		w.store = w.newStore()
		w.newCell(inprocess.Options{})
		w.nextPeriod()
		test(w)
	})
}

func inWorld(t *testing.T, test func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, bucket: &bucket{objects: map[string][]byte{}}}
		w.store = (&process{bucket: w.bucket}).store()
		w.newCell(inprocess.Options{})
		test(w)
	})
}

// newCell replaces the cell with an empty one.
func (w *world) newCell(o inprocess.Options) {
	o.Network, o.Chunkds, o.Direct = memnet.New(), 3, true
	o.Network.Latency = 50 * time.Microsecond
	o.Recoverer = func(j *janitor.Janitor) inprocess.Jobs {
		w.janitor.Store(j)
		if w.jobsUseBucket {
			return bucketJobs{jobs.Server{Janitor: j}, w}
		}
		return jobs.Server{Janitor: j}
	}
	w.servers = inprocess.Start(w.T, o)
	w.cell = w.servers.Dial()
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) wantError(err error, kind client.Kind, text string) {
	w.Helper()
	if client.KindOf(err) != kind || !strings.Contains(err.Error()+client.HintOf(err), text) {
		w.Fatalf("got %v (%s), want %s with %q", err, client.KindOf(err).String(), kind.String(), text)
	}
}

func second[T any](_ T, err error) error { return err }

func random(seed byte, n int) []byte {
	p := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(p) // never fails
	return p
}

// writes maps offsets to data.
type writes map[int64][]byte

// tag writes to a volume, which it creates with the given size if necessary, and tags it.
func (w *world) tag(name string, size int64, data writes) client.SnapshotInfo {
	w.Helper()
	volume, _, _ := strings.Cut(name, "@")
	if _, err := w.cell.CreateVolume(w.Context(), volume, client.VolumeOptions{Size: size, Overcommit: true}); !errors.Is(err, errs.AlreadyExists) {
		w.must(err)
	}
	vol, err := w.cell.Open(w.Context(), volume, client.OpenOptions{Write: true})
	w.must(err)
	for _, offset := range slices.Sorted(maps.Keys(data)) {
		w.must(second(vol.WriteAt(data[offset], offset)))
	}
	w.must(vol.Close())
	w.must(second(w.cell.CreateTags(w.Context(), name)))
	return w.ready(name)
}

// ready waits until the cell has computed a tag's digest, and closed it.
func (w *world) ready(name string) (tag client.SnapshotInfo) {
	w.Helper()
	w.servers.Eventually(name+" has a digest", func() (err error) {
		if tag, err = w.cell.Snapshot(w.Context(), name); err == nil && (!tag.Ready || tag.Open) {
			err = errs.Busy
		}
		return err
	})
	return tag
}

// wantData reads a tag in the cell, and compares its digest.
func (w *world) wantData(name, digest string) {
	w.Helper()
	if report, err := w.cell.VerifyTagWith(w.Context(), name, client.VerifyOptions{MaxHoleBytes: -1}); err != nil || report.Digest != digest {
		w.Fatalf("%s has the digest %s (%v), want %s", name, report.Digest, err, digest)
	}
}

func (w *world) create(names ...string) {
	w.Helper()
	for _, name := range names {
		w.must(second(w.store.Create(w.Context(), w.cell, name, archive.CreateOptions{})))
	}
}

// intact verifies every complete archive, and returns their names.
func (w *world) intact() (names []string) {
	w.Helper()
	list, err := w.store.List(w.Context(), "")
	w.must(err)
	for _, info := range list {
		if info.State != archive.StateUnfinished {
			w.must(second(w.store.Verify(w.Context(), info.Name, nil)))
			names = append(names, info.Name)
		}
	}
	return names
}

func (w *world) volumes() (names []string) {
	list, err := w.cell.Volumes(w.Context(), "", false)
	w.must(err)
	for _, v := range list {
		names = append(names, v.Name)
	}
	return names
}
