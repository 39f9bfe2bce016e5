package s3gateway

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/minio/minio-go/v7"

	"strake/client"
	"strake/ctl/bench/localcell"
)

// upload is a multipart upload, which any gateway can continue.
type upload struct {
	key, id string
	parts   []minio.CompletePart
}

func (g *gateway) beginUpload(key string) *upload {
	g.Helper()
	id, err := g.NewMultipartUpload(g.Context(), bucket, key, plain)
	g.must(err)
	return &upload{key: key, id: id}
}

// putPart uploads the next part, which has partSize bytes.
func (g *gateway) putPart(u *upload, body io.Reader) error {
	part, err := g.PutObjectPart(g.Context(), bucket, u.key, u.id, len(u.parts)+1, body, partSize, minio.PutObjectPartOptions{})
	if err == nil {
		u.parts = append(u.parts, minio.CompletePart{PartNumber: part.PartNumber, ETag: part.ETag})
	}
	return err
}

func (g *gateway) complete(u *upload) (etag string, err error) {
	info, err := g.CompleteMultipartUpload(g.Context(), bucket, u.key, u.id, u.parts, plain)
	return info.ETag, err
}

// temporary returns the paths that match a pattern in the gateways' directory for unfinished uploads.
func (g *gateway) temporary(pattern string) []string {
	paths, err := filepath.Glob(g.path(".sgwtmp/" + pattern))
	g.must(err)
	return paths
}

// The patterns of the temporary files of an object and of a part, and of an upload that is being completed.
const objectFiles, partFiles, completions = "*.*", "multipart/*/*.[0-9]*", "multipart/*/*.inprogress"

// killDuring sends a request, and kills a process when the gateway has stored the beginning of its body in a
// temporary file. It then sends the rest, and returns the result of the request.
func (g *gateway) killDuring(victim *localcell.Process, pattern string, data []byte, request func(body io.Reader) error) error {
	g.Helper()
	body, sender := io.Pipe()
	result := make(chan error, 1)
	go func() {
		defer body.Close()
		result <- request(body)
	}()
	_, err := sender.Write(data[:len(data)/2])
	g.must(err)
	await(func() bool {
		return slices.ContainsFunc(g.temporary(pattern), func(path string) bool { return bytes.HasPrefix(g.readFile(path), data[:4096]) })
	})
	g.must(victim.Kill())
	_, _ = sender.Write(data[len(data)/2:]) // It fails if the request has failed.
	sender.Close()
	return <-result
}

// nameServer returns the chunk server that runs the file system's name server.
func (m machine) nameServer() *localcell.Process {
	m.Helper()
	cell, err := m.cell.Dial(m.Context())
	m.must(err)
	defer cell.Close()
	var shown client.FileSystemInfo
	m.must(json.Unmarshal([]byte(m.shell("strake fs show objects -o json")), &shown))
	servers, err := cell.Servers(m.Context())
	m.must(err)
	for _, server := range servers {
		for _, p := range m.cell.Chunkds {
			if server.ID == shown.Server && server.Address == p.Addr {
				return p
			}
		}
	}
	m.Fatalf("no process is server %d", shown.Server)
	return nil
}

func TestAMultipartUploadSurvivesAKilledChunkServerAndGateway(t *testing.T) {
	a, b := twoGateways(t)
	data := random(1, 3*partSize)
	parts := slices.Collect(slices.Chunk(data, partSize))
	u := a.beginUpload("models/weights")
	b.must(b.putPart(u, bytes.NewReader(parts[0])))

	next := func(body io.Reader) error { return a.putPart(u, body) }
	a.must(a.killDuring(a.nameServer(), partFiles, parts[1], next))
	if err := a.killDuring(a.process, partFiles, parts[2], next); err == nil {
		t.Fatal("a killed gateway has accepted a part")
	}
	b.must(b.putPart(u, bytes.NewReader(parts[2])))
	etag, err := b.complete(u)
	b.must(err)

	a = a.serve(a.guide("Serve a file system", 2))
	for _, g := range []*gateway{a, b} {
		g.wantObject(u.key, data)
		if got := g.stat(u.key).ETag; got != etag {
			t.Errorf("got the ETag %q, want %q", got, etag)
		}
	}
	if !bytes.Equal(a.readFile(a.path(u.key)), data) {
		t.Error("the file differs from the object")
	}
	a.shell("strake fs check objects --data")
}

func TestTheGuideRemovesWhatAKilledGatewayLeaves(t *testing.T) {
	a, b := twoGateways(t)
	old, data := []byte("old"), random(1, partSize)
	a.must(a.put("key", old, plain))
	err := a.killDuring(a.process, objectFiles, data, func(body io.Reader) error {
		_, err := a.Client.PutObject(t.Context(), bucket, "key", body, partSize, minio.PutObjectOptions{DisableMultipart: true})
		return err
	})
	if err == nil {
		t.Fatal("a killed gateway has accepted an object")
	}
	b.wantObject("key", old)
	if keys, left := b.keys(bucket, ""), b.temporary(objectFiles); len(keys) != 1 || len(left) != 1 {
		t.Fatalf("got the keys %q and the temporary files %q, want one of each", keys, left)
	}
	b.must(b.putPart(b.beginUpload("abandoned"), bytes.NewReader(data)))
	b.shell("find /mnt/objects/bucket -exec touch -d '8 days ago' {} +")
	recent := b.beginUpload("recent")
	b.must(b.putPart(recent, bytes.NewReader(data)))

	b.shell(fmt.Sprintf("setpriv --reuid %d --regid %[1]d --clear-groups env --chdir / %s", gatewayUser, b.guide("When something fails", 0)))
	_, err = b.complete(recent)
	b.must(err)
	b.wantObject("recent", data)
	b.wantObject("key", old)
	if left := b.shell("find /mnt/objects/bucket/.sgwtmp -type f"); left != "" {
		t.Errorf("these files remain:\n%s", left)
	}
	uploads, err := b.ListMultipartUploads(t.Context(), bucket, "", "", "", "", 10)
	if err != nil || len(uploads.Uploads) != 0 {
		t.Errorf("got the uploads %v and %v, want none", uploads.Uploads, err)
	}
}

// This is a fault of versitygw, of which the guide warns. Remove the warning when a new version fails this test.
func TestACompletionThatIsRepeatedAfterAKillReportsSuccessWithoutTheObject(t *testing.T) {
	a, b := twoGateways(t)
	old := []byte("old")
	a.must(a.put("key", old, plain))
	u := a.beginUpload("key")
	a.must(a.putPart(u, bytes.NewReader(random(1, partSize))))

	// The gateway cannot finish while the test holds the lock under which it publishes the key.
	lock, err := os.Open(b.shell("echo /mnt/objects/.vgwlocks/*/*"))
	b.must(err)
	defer lock.Close()
	b.must(syscall.Flock(int(lock.Fd()), syscall.LOCK_EX))
	first := make(chan error, 1)
	go func() {
		_, err := a.complete(u)
		first <- err
	}()
	await(func() bool { return len(first) > 0 || len(a.temporary(completions)) > 0 })
	a.must(a.process.Kill())
	if err := <-first; err == nil {
		t.Fatal("a killed gateway has completed an upload")
	}
	b.must(lock.Close())

	etag, err := b.complete(u)
	b.must(err)
	b.wantObject("key", old)
	if b.stat("key").ETag == etag {
		t.Error("the ETags do not reveal that the upload was lost")
	}
}
