package archive_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf16"

	"strake/client"
	"strake/client/archive"
	"strake/internal/errs"
)

const secretText = "a secret that compresses well "

// text returns blocks that are all different, and compress.
func text(seed, n int) (p []byte) {
	for i := 0; len(p) < n; i++ {
		p = fmt.Appendf(p, "%s%d %d\n", secretText, seed, i)
	}
	return p[:n]
}

func newKey() []byte {
	key, _ := archive.NewKey()
	return key
}

// withKeys gives a store a file with some keys.
func (w *world) withKeys(s *archive.Store, keys ...[]byte) *archive.Store {
	w.Helper()
	path := filepath.Join(w.TempDir(), "key")
	w.must(os.WriteFile(path, bytes.Join(keys, nil), 0o600))
	w.must(second(s.UseKeyFile(path)))
	return s
}

func (w *world) newStore() *archive.Store { return (&process{bucket: w.bucket}).store() }

func (w *world) uploads(name string, o archive.CreateOptions) int64 {
	w.Helper()
	r, err := w.store.Create(w.Context(), w.cell, name, o)
	w.must(err)
	return r.Transferred
}

// buffer is an archive.Target.
type buffer struct{ data []byte }

func (*buffer) Begin(context.Context, int64, int64) error { return nil }
func (b *buffer) Write(_ context.Context, p []byte) error {
	b.data = append(b.data, p...)
	return nil
}
func (b *buffer) WriteHole(ctx context.Context, n int64) error { return b.Write(ctx, make([]byte, n)) }

func (w *world) exported(name string) []byte {
	w.Helper()
	var out buffer
	w.must(second(w.store.Export(w.Context(), name, &out, archive.ExportOptions{})))
	return out.data
}

func TestCompressedAndEncryptedArchivesAreIncremental(t *testing.T) {
	for _, encrypted := range []bool{false, true} {
		inWorld(t, func(w *world) {
			if encrypted {
				w.withKeys(w.store, newKey())
			}
			image := slices.Concat(text(1, 9<<20), make([]byte, 1<<20), random(1, 1<<20), make([]byte, 1<<20))
			w.tag("v@1", 12<<20, writes{0: image})
			if n := w.uploads("v@1", archive.CreateOptions{}); n > 3<<20 {
				w.Errorf("the first archive has %d bytes", n)
			}
			copy(image[300*block:], random(2, block))
			clear(image[:block])
			tag := w.tag("v@2", block, writes{0: image[:block], 300 * block: image[300*block:][:block]})
			if n := w.uploads("v@2", archive.CreateOptions{}); n > 4*block {
				w.Errorf("the second archive has %d bytes", n)
			}
			w.must(second(w.store.Remove(w.Context(), "v@1", archive.RemoveOptions{})))
			w.must(second(w.store.Restore(w.Context(), w.cell, "v@2", archive.RestoreOptions{As: "copy"})))
			w.wantData("copy@2", tag.Digest)
			reader, err := w.store.NewReader(w.Context(), "v@2")
			w.must(err)
			for _, at := range []int{0, 250 << 10, 299*block + 5, 8<<20 - 100, 9<<20 - 7, 11<<20 - 9000} {
				p := make([]byte, 600<<10)
				if w.must(reader.ReadBatch(w.Context(), []client.Range{{Offset: int64(at), Buf: p}})); !bytes.Equal(p, image[at:][:len(p)]) {
					w.Errorf("wrong data at %d", at)
				}
			}
			if !bytes.Equal(w.exported("v@2"), image) {
				w.Error("the exported image differs")
			}
		})
	}
}

func TestTheStoreSeesNoDataHashOrSetting(t *testing.T) {
	inWorld(t, func(w *world) {
		data := text(1, 2*block)
		tag := w.tag("v@1", 1<<20, writes{0: data})
		w.create("v@1")
		plain, seen := w.bucket.keys("/data/"), map[string][]byte{}
		var mu sync.Mutex
		key := newKey()
		w.store = w.withKeys((&process{bucket: w.bucket, before: func(string) error { // drafts too
			mu.Lock()
			defer mu.Unlock()
			for name, p := range w.bucket.snapshot() {
				if !strings.Contains(name, "0000000001-") {
					seen[name] = p
				}
			}
			return nil
		}}).store(), key)
		w.tag("v@2", block, nil)
		w.uploads("v@1", archive.CreateOptions{Uncompressed: true}) // it replaces the plain archive
		w.uploads("v@2", archive.CreateOptions{Uncompressed: true})
		w.must(w.evict("v@2"))
		sum := sha256.Sum256(data[:block])
		for name, p := range seen {
			for _, secret := range []string{secretText, tag.Digest, string(sum[:]), hex.EncodeToString(sum[:]), "training", "AGE-SECRET", filepath.Base(plain[0]), filepath.Base(plain[1])} {
				if strings.Contains(name+string(p), secret) {
					w.Errorf("%s shows %q", name, secret)
				}
			}
		}
		if left := w.bucket.keys("0000000001-"); len(left) > 0 || len(seen) < 5 {
			w.Errorf("%d objects, and in the clear %v", len(seen), left)
		}
		w.wantError(w.newStore().Stage(w.Context(), w.cell, "v@2", nil), errs.Unauthenticated, "--encryption-key")
		w.must(w.store.Stage(w.Context(), w.cell, "v@2", nil))
		w.wantData("v@2", tag.Digest)
	})
}

func TestWrongRotatedAndLostKeys(t *testing.T) {
	inWorld(t, func(w *world) {
		ctx, old, next := w.Context(), newKey(), newKey()
		for i := range 4 {
			w.tag(fmt.Sprint("v@", i), 1<<20, writes{int64(i) * block: text(i, block)})
		}
		w.withKeys(w.store, old)
		w.create("v@0")
		before := len(w.bucket.snapshot())
		for hint, s := range map[string]*archive.Store{"name the key file": w.newStore(), "the key file has key": w.withKeys(w.newStore(), next)} {
			w.wantError(second(s.Verify(ctx, "v@0", nil)), errs.Unauthenticated, hint)
			w.wantError(s.VerifyAll(ctx, "", archive.VerifyOptions{}, func(archive.Result, error) {}), errs.Unauthenticated, hint)
			w.wantError(second(s.Restore(ctx, w.cell, "v@0", archive.RestoreOptions{As: "copy"})), errs.Unauthenticated, hint)
			w.wantError(second(s.Create(ctx, w.cell, "v@0", archive.CreateOptions{})), errs.Unauthenticated, hint)
			w.wantError(second(s.Create(ctx, w.cell, "v@1", archive.CreateOptions{})), errs.Unauthenticated, "--full")
			if list, err := s.List(ctx, ""); err != nil || len(list) != 1 || list[0].Key == "" || list[0].Digest != "" || list[0].Content != block {
				w.Errorf("without the key: %+v, %v", list, err)
			}
		}
		w.wantError(second(w.newStore().Create(ctx, w.cell, "v@0", archive.CreateOptions{Full: true})), errs.Unauthenticated, "--encryption-key")
		if len(w.bucket.snapshot()) != before {
			w.Errorf("a wrong key has changed the store: %v", w.bucket.keys(""))
		}

		w.store = w.withKeys(w.newStore(), next, old)
		w.create("v@1")
		w.intact()
		w.must(second(w.withKeys(w.newStore(), next).Verify(ctx, "v@1", nil)))

		w.store = w.withKeys(w.newStore(), newKey())
		w.uploads("v@2", archive.CreateOptions{Full: true})
		w.create("v@3")
		w.wantError(second(w.store.Remove(ctx, "v@0", archive.RemoveOptions{})), errs.Unauthenticated, "again with --encryption-key")
		w.must(second(w.store.Remove(ctx, "v@1", archive.RemoveOptions{})))
		if got := w.intact(); len(got) != 2 || len(w.bucket.keys("0000000001-")) > 0 {
			w.Errorf("got %v in %v", got, w.bucket.keys(""))
		}
	})
}

func TestAPolicyArchivesAgainWhatALostKeyHasEncrypted(t *testing.T) {
	inWorld(t, func(w *world) {
		p := client.Policy{Volume: "v", Every: time.Hour, Keep: 1, KeepArchives: 5, Tags: true}
		w.tag("v@tag", block, writes{0: text(1, block)})
		w.must(second(w.cell.CreateSnapshots(w.Context(), "v@auto-20200101-000000")))
		w.must(second(archive.ApplyPolicy(w.Context(), w.cell, p, w.withKeys(w.store, newKey()))))
		w.must(second(w.cell.CreateSnapshots(w.Context(), "v@auto-20200102-000000")))
		w.store = w.withKeys(w.newStore(), newKey())
		w.wantError(second(archive.ApplyPolicy(w.Context(), w.cell, p, w.store)), errs.Unauthenticated, "--full")
		w.uploads("v@tag", archive.CreateOptions{Full: true})
		w.must(second(archive.ApplyPolicy(w.Context(), w.cell, p, w.store)))
		if got := w.intact(); len(got) != 3 || len(w.bucket.keys("0000000001-")) > 0 {
			w.Errorf("got %v in %v", got, w.bucket.keys(""))
		}
	})
}

func TestAKilledEncryptedArchiveResumes(t *testing.T) {
	inWorld(t, func(w *world) {
		key := newKey()
		w.withKeys(w.store, key)
		w.tag("v@1", 32<<20, writes{0: text(1, block)})
		w.create("v@1")
		tag := w.tag("v@2", block, writes{block: text(2, block), 8 << 20: random(1, block), 16 << 20: text(3, block)})
		var last archive.Result
		for n, err := 0, error(errKilled); err != nil; n += 1 + n/4 {
			if last, err = w.withKeys(w.killedAt(n), key).Create(w.Context(), w.cell, "v@2", archive.CreateOptions{}); err != nil && !errors.Is(err, errKilled) {
				w.Fatal(err)
			}
			w.intact()
		}
		if last.Transferred >= 2*block || last.Digest != tag.Digest || len(w.intact()) != 2 {
			w.Errorf("the last attempt: %+v", last)
		}
	})
}

func TestADamagedFrameCostsOnlyItsBlocks(t *testing.T) {
	for _, encrypted := range []bool{false, true} {
		inWorld(t, func(w *world) {
			if encrypted {
				w.withKeys(w.store, newKey())
			}
			w.tag("v@1", 2<<20, writes{0: text(1, 2<<20)})
			w.create("v@1")
			objects := w.bucket.snapshot()
			layer := slices.MaxFunc(w.bucket.keys("/data/"), func(a, b string) int { return len(objects[a]) - len(objects[b]) })
			damaged := bytes.Clone(objects[layer])
			damaged[len(damaged)*2/3] ^= 0xff
			w.bucket.set(layer, damaged)
			w.wantError(second(w.store.Export(w.Context(), "v@1", &buffer{}, archive.ExportOptions{})), errs.Corrupt, "SHA-256")
			r, err := w.store.Salvage(w.Context(), w.cell, "v@1", archive.RestoreOptions{As: "copy"})
			if w.must(err); len(r.Unreadable) == 0 || r.Unreadable[len(r.Unreadable)-1].Offset+r.Unreadable[len(r.Unreadable)-1].Bytes-r.Unreadable[0].Offset > 256<<10 {
				w.Errorf("unreadable: %v", r.Unreadable)
			}
			var out buffer
			toFile, err := w.store.Export(w.Context(), "v@1", &out, archive.ExportOptions{Salvage: true})
			want := text(1, 2<<20)
			for _, span := range r.Unreadable {
				clear(want[span.Offset:][:span.Bytes])
			}
			if err != nil || !slices.Equal(toFile.Unreadable, r.Unreadable) || !bytes.Equal(out.data, want) {
				w.Errorf("to a file: %v, %v", toFile.Unreadable, err)
			}
			w.create("v@1")
			w.intact()
		})
	}
}

func TestACompressedArchiveBuildsOnFormat1(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("v@1", 2<<20, writes{0: text(1, 1<<20)})
		w.uploads("v@1", archive.CreateOptions{Uncompressed: true})
		w.tag("v@2", block, writes{1 << 20: text(2, 4*block)})
		if n := w.uploads("v@2", archive.CreateOptions{}); n > 2*block {
			w.Errorf("it uploaded %d bytes", n)
		}
		w.tag("v@3", block, nil)
		w.uploads("v@3", archive.CreateOptions{Uncompressed: true})
		for name, version := range map[string]string{"@1": ":1,", "@2": ":3,", "@3": ":3,"} {
			if p := w.bucket.snapshot()[w.bucket.keys(name + ".manifest")[0]]; !bytes.HasPrefix(p, []byte(`{"strake_archive"`+version)) {
				w.Errorf("%s: %.30s", name, p)
			}
		}
		w.intact()
	})
}

func TestKeyFilesAsPeopleSaveThem(t *testing.T) {
	key := string(newKey())
	secret := strings.TrimSpace(key[strings.Index(key, "AGE-"):])
	wide := []byte{0xff, 0xfe}
	for _, c := range utf16.Encode([]rune(key)) {
		wide = append(wide, byte(c), byte(c>>8))
	}
	load := func(content string) (string, error) {
		path := filepath.Join(t.TempDir(), "key")
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return new(archive.Store).UseKeyFile(path)
	}
	want, _ := load(key)
	for _, content := range []string{"\ufeff" + secret, strings.ReplaceAll(key, "\n", "\r\n"), "  \"" + strings.ToLower(secret) + "\" \n\n", string(wide), "# " + strings.ReplaceAll(string(newKey()), "\n", " ") + "\n" + key} {
		if id, err := load(content); id != want || len(id) != 16 {
			t.Errorf("%q: got %q, %v", content, id, err)
		}
	}
	_, asName := new(archive.Store).UseKeyFile(secret)
	for words, err := range map[string]error{"no line": second(load("age1publickey\n")), "incomplete": second(load(secret[:50])), "not the name": asName} {
		if errs.KindOf(err) != errs.InvalidArgument || !strings.Contains(err.Error(), words) || strings.Contains(err.Error(), secret[16:30]) {
			t.Errorf("got %v, want %q", err, words)
		}
	}
}

func TestVerifyAllReadsSharedDataOnceAndNamesEachDamagedArchive(t *testing.T) {
	inWorld(t, func(w *world) {
		data := writes{}
		for i := range 40 {
			data[int64(i)<<23] = random(byte(i), block)
		}
		w.tag("v@1", 1<<30, data)
		w.tag("v@2", block, writes{block: random(99, block)})
		w.tag("other@1", block, writes{0: random(1, block)})
		w.create("v@1", "v@2", "other@1")
		verify := func(percent float64) (read int64, failed []string, _ error) {
			err := w.store.VerifyAll(w.Context(), "", archive.VerifyOptions{Percent: percent}, func(r archive.Result, err error) {
				if read += r.Transferred; err != nil {
					failed = append(failed, r.Name)
				}
			})
			return read, failed, err
		}
		if read, _, err := verify(0); err != nil || read/block != 42 {
			w.Errorf("all: read %d bytes: %v", read, err)
		}
		if read, _, err := verify(1e-9); err != nil || read/block != 3 { // one object of each archive
			w.Errorf("a sample: read %d bytes: %v", read, err)
		}
		objects := w.bucket.snapshot()
		keys := w.bucket.keys("/v/data/0000000001")
		layer := keys[slices.IndexFunc(keys, func(key string) bool { return bytes.HasPrefix(objects[key], []byte("STRK")) })]
		for _, c := range []struct {
			content []byte
			percent float64
		}{{append(bytes.Clone(objects[layer][:block]), make([]byte, 42)...), 0}, {nil, 1e-9}} {
			w.bucket.set(layer, c.content)
			_, failed, err := verify(c.percent)
			if w.wantError(err, errs.Corrupt, "2 of 3 archives"); !slices.Equal(failed, []string{"v@1", "v@2"}) {
				w.Errorf("failed: %v", failed)
			}
			w.bucket.set(layer, objects[layer])
			if _, _, err := verify(1e-9); err != nil || len(w.bucket.keys("/damaged/")) > 0 {
				w.Errorf("after the repair: %v, %v", err, w.bucket.keys("/damaged/"))
			}
		}
		w.wantError(w.store.VerifyAll(w.Context(), "nobody/", archive.VerifyOptions{}, nil), errs.NotFound, "no archives")
	})
}

func TestSamplesOfFormat3StillRestore(t *testing.T) {
	for _, dir := range []string{"testdata/v3", "testdata/v3-encrypted"} {
		inWorld(t, func(w *world) {
			if dir != "testdata/v3" {
				w.must(second(w.store.UseKeyFile("testdata/sample.key")))
			}
			w.tag("v@1", 1<<20, writes{0: text(1, 260<<10)})
			tag := w.tag("v@2", block, writes{block: random(1, block)})
			w.loadSample(dir, "v@1", "v@2")
			w.must(second(w.store.Restore(w.Context(), w.cell, "v@2", archive.RestoreOptions{As: "sample"})))
			w.wantData("sample@2", tag.Digest)
		})
	}
}
