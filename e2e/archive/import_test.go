package archive

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
	"golang.org/x/sync/errgroup"

	"strake/e2e/archive/s3test"
)

func TestDatasetImportPagesRetriesAndReadsTars(t *testing.T) {
	s, large := start(t), random(1, 9<<20)
	var puts errgroup.Group
	puts.SetLimit(8)
	for i := range 1100 { // two pages
		puts.Go(func() error { return s.bucket.Put(t.Context(), fmt.Sprintf("in/%d/%d", i%3, i), fmt.Append(nil, i)) })
	}
	for key, data := range map[string][]byte{"in/a b+c%41ä": large, "in/empty": nil, "in/dir/": nil, "inn/other": {1}} {
		puts.Go(func() error { return s.bucket.Put(t.Context(), key, data) })
	}
	s.must(puts.Wait())
	faults := unreliable()
	s.proxy.Inject(func(r *http.Request) s3test.Fault {
		if r.URL.Query().Has("list-type") || r.ContentLength == 0 && len(r.URL.Path) > len("/bucket/in/0/1000") {
			return faults(r)
		}
		return s3test.None
	})
	s.run("dataset import d@v1 s3://bucket/in")
	s.wantOutput("dataset cat d@v1 1/1099", []byte("1099"))
	if out := s.run("dataset show d@v1 -o json"); !strings.Contains(out, `"files": 1102`) || !strings.Contains(out, `"directories": 4`) {
		t.Errorf("got %s", out)
	}
	tar := s.run("volume export d@v1 -")
	if !strings.Contains(tar, string(large)) {
		t.Error("the large file differs")
	}
	s.must(s.bucket.Put(t.Context(), "shards/01.tar", []byte(tar)))
	s.proxy.Inject(unreliable())
	s.run("dataset import e@v1 s3://bucket/shards/{01..01}.tar --subdirs")
	s.wantOutput("dataset cat e@v1 01/1/1099", []byte("1099"))
	s.proxy.Inject(nil)
	s.run("dataset import e@v2 --base e@v1 s3://bucket/in/1/1099 s3://bucket/in/empty --subdirs")
	s.wantOutput("dataset cat e@v2 1099", []byte("1099"))

	s.must(s.bucket.Put(t.Context(), "shards/lines.jsonl", []byte("{}\n")))
	s.run("dataset import whole@v1 s3://bucket/shards/01.tar s3://bucket/shards/lines.jsonl --index --keep-broken") // An export has its index after the tar.
	s.wantOutput("dataset cat whole@v1 01.tar", []byte(tar))

	model := []byte("PK\x03\x04 is how a file of torch.save begins")
	s.must(s.bucket.Put(t.Context(), "model.tar", model))
	s.run("dataset import m@v1 s3://bucket/model.tar")
	s.wantOutput("dataset cat m@v1 model.tar", model)
}

func TestDatasetImportReadsOnlyTheSelectedColumnsOfParquet(t *testing.T) {
	s := start(t)
	type row struct {
		Image []byte
		Text  string
	}
	var file bytes.Buffer
	s.must(parquet.Write(&file, []row{{random(1, 1<<20), "one"}, {random(2, 1<<20), "two"}}, parquet.MaxRowsPerRowGroup(1), parquet.SkipPageBounds("Image")))
	s.must(s.bucket.Put(t.Context(), "in/a.parquet", file.Bytes()))
	s.refused("dataset import d@v1 s3://bucket/in --index", "invalid-argument", "--parquet")
	received := s.proxy.Received.Load()
	s.run("dataset import d@v1 s3://bucket/in --parquet --columns Text")
	if n := s.proxy.Received.Load() - received; n > 100_000 {
		t.Errorf("the import downloaded %d bytes", n)
	}
	s.wantOutput("dataset cat d@v1 a.jsonl", []byte(`{"Text":"one"}`+"\n"+`{"Text":"two"}`+"\n"))

	s.proxy.Inject(unreliable())
	s.run("dataset import e@v1 s3://bucket/in/a.parquet --parquet")
	if !strings.Contains(s.run("dataset cat e@v1 a.tar"), string(random(2, 1<<20))) {
		t.Error("the shard lacks the second image")
	}
}

func TestDatasetImportResumesAndNoticesChanges(t *testing.T) {
	s := start(t)
	const files, size = 30, 4 << 20
	for i := range files {
		s.must(s.bucket.Put(t.Context(), fmt.Sprintf("in/%02d", i), random(byte(i), size)))
	}
	s.proxy.Inject(func(r *http.Request) s3test.Fault {
		if strings.HasSuffix(r.URL.Path, "/29") {
			return s3test.Throttle
		}
		return s3test.None
	})
	s.refused("dataset import d@v1 s3://bucket/in --retry-for 1ms", "overloaded", "in/29")
	s.proxy.Inject(nil)
	s.must(s.bucket.Put(t.Context(), "in/00", random(100, size)))
	received := s.proxy.Received.Load()
	s.run("dataset import d@v1 s3://bucket/in")
	if n := s.proxy.Received.Load() - received; n > 5*size {
		t.Errorf("the second run downloaded %d bytes", n)
	}
	s.wantOutput("dataset cat d@v1 00", random(100, size))
	s.wantOutput("dataset cat d@v1 28", random(28, size))

	for i, replaced := range []string{"in/29", "in/00"} { // before it is read, and after
		s.replaceAt("/29", replaced, random(byte(200+i), size))
		s.refused("dataset import e@v1 s3://bucket/in --workers 2", "conflict", "run the")
		s.run("volume rm e --yes --now")
	}
}

// replaceAt replaces an object just before the first request for a path.
func (s *site) replaceAt(pathSuffix, key string, data []byte) {
	done := false
	s.proxy.Inject(func(r *http.Request) s3test.Fault {
		if !done && r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, pathSuffix) {
			if done = true; s.bucket.Put(s.Context(), key, data) != nil {
				s.Error("cannot replace " + key)
			}
		}
		return s3test.None
	})
}

func TestVolumeImportResumesOnlyTheSameObject(t *testing.T) {
	s, data := start(t), random(1, 24<<20)
	s.must(s.bucket.Put(t.Context(), "disk.img", data))
	s.proxy.Inject(func(r *http.Request) s3test.Fault {
		if strings.HasPrefix(r.Header.Get("Range"), fmt.Sprint("bytes=", 20<<20)) {
			return s3test.CutReply
		}
		return s3test.None
	})
	hint := s.refused("volume import v s3://bucket/disk.img --create --retry-for 2s", "unavailable", "--if-match")
	s.proxy.Inject(nil)
	_, resume, _ := strings.Cut(hint, "resume: strake ")
	received := s.proxy.Received.Load()
	s.run(resume)
	if n := s.proxy.Received.Load() - received; n >= int64(len(data)) {
		t.Errorf("strake %s downloaded %d bytes", resume, n)
	}
	s.wantOutput("volume export v -", data)

	s.replaceAt("disk.img", "disk.img", random(2, len(data)))
	s.refused("volume import v s3://bucket/disk.img --yes", "conflict", "has changed")
	s.refused(resume, "conflict", "from the start")
}
