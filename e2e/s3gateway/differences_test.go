package s3gateway

import (
	"bytes"
	"compress/gzip"
	"crypto/md5"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/lifecycle"
	"golang.org/x/sys/unix"
)

var plain minio.PutObjectOptions

// TestWhatTheGuideSaysOfObjects has a subtest for each statement. The last one fills the file system.
func TestWhatTheGuideSaysOfObjects(t *testing.T) {
	a, b := twoGateways(t)
	for _, test := range []struct {
		name string
		run  func(a, b *gateway)
	}{
		{"changes show at once", changesShowAtOnce},
		{"one conditional write wins", oneConditionalWriteWins},
		{"only uploads set ETags", onlyUploadsSetETags},
		{"keys are paths", keysArePaths},
		{"the gateway acts as its user", theGatewayActsAsItsUser},
		{"some features are missing", someFeaturesAreMissing},
		{"the list of parts must fit", theListOfPartsMustFit},
		{"limits on space give errors", limitsOnSpaceGiveErrors},
	} {
		t.Run(test.name, func(t *testing.T) { test.run(a.in(t), b.in(t)) })
	}
}

func changesShowAtOnce(a, b *gateway) {
	for i := range byte(3) {
		data := random(i, 1000)
		a.must(a.put("changing/key", data, plain))
		b.wantObject("changing/key", data)
		if keys := b.keys(bucket, "changing/"); len(keys) != 1 {
			b.Errorf("got the keys %q, want one", keys)
		}
		a, b = b, a
	}
	a.must(a.RemoveObject(a.Context(), bucket, "changing/key", minio.RemoveObjectOptions{}))
	_, err := b.get(bucket, "changing/key", minio.GetObjectOptions{})
	b.wantCode("a removed key", err, "NoSuchKey")
}

func oneConditionalWriteWins(a, b *gateway) {
	race := func(key, round string, o minio.PutObjectOptions) {
		results := make([]error, 4)
		var writers sync.WaitGroup
		for i, g := range []*gateway{a, b, a, b} {
			writers.Go(func() { results[i] = g.put(key, fmt.Append(nil, round, i), o) })
		}
		writers.Wait()
		winner := slices.Index(results, nil)
		for i, err := range results {
			if i != winner {
				a.wantCode(round+" "+key, err, "PreconditionFailed")
			}
		}
		a.wantObject(key, fmt.Append(nil, round, winner))
		b.wantObject(key, fmt.Append(nil, round, winner))
	}
	for i := range 10 {
		key := fmt.Sprint("race/", i)
		var create, replace minio.PutObjectOptions
		create.SetMatchETagExcept("*")
		race(key, "create", create)
		replace.SetMatchETag(a.stat(key).ETag)
		race(key, "replace", replace)
	}
}

func onlyUploadsSetETags(a, b *gateway) {
	a.must(os.WriteFile(a.path("written"), []byte("file"), 0o644))
	b.wantObject("written", []byte("file"))
	if got := b.stat("written").ETag; got != "" {
		b.Errorf("a file that a program wrote has the ETag %q", got)
	}
	a.must(a.put("uploaded", []byte("first"), plain))
	a.must(os.WriteFile(a.path("uploaded"), []byte("other"), 0o644))
	b.wantObject("uploaded", []byte("other"))
	if got, want := b.stat("uploaded").ETag, fmt.Sprintf("%x", md5.Sum([]byte("first"))); got != want {
		b.Errorf("a file that a program changed has the ETag %q, want that of the upload, %q", got, want)
	}
}

func keysArePaths(a, b *gateway) {
	data := []byte("data")
	for _, key := range []string{"file", "dir/file", strings.Repeat("n", 255), "two//slashes"} {
		a.must(a.put(key, data, plain))
	}
	b.wantObject("two/slashes", data)
	b.wantCode("a key below a file", b.put("file/key", data, plain), "ObjectParentIsFile")
	b.wantCode("the key of a directory", b.put("dir", data, plain), "ExistingObjectIsDirectory")
	b.wantCode("a long name", b.put(strings.Repeat("n", 256), data, plain), "KeyTooLongError")
}

func theGatewayActsAsItsUser(a, b *gateway) {
	a.must(a.put("owned", nil, plain))
	if got, want := b.shell("stat -c '%u %g %a' "+b.path("owned")), fmt.Sprint(gatewayUser, gatewayUser, 644); got != want {
		b.Errorf("got the owner, group and mode %s, want %s", got, want)
	}
	a.must(os.WriteFile(a.path("private"), nil, 0o600))
	_, err := b.get(bucket, "private", minio.GetObjectOptions{})
	b.wantCode("another user's private file", err, "InternalError")

	outside := filepath.Join(b.mnt, "outside")
	b.must(os.WriteFile(outside, []byte("outside"), 0o644))
	b.must(os.Symlink(outside, b.path("link")))
	b.wantObject("link", []byte("outside"))
}

func someFeaturesAreMissing(a, b *gateway) {
	metadata := func(n int) minio.PutObjectOptions {
		return minio.PutObjectOptions{UserMetadata: map[string]string{"K": strings.Repeat("v", n-1)}}
	}
	a.must(a.put("described", nil, metadata(2048)))
	if got := b.stat("described").UserMetadata["K"]; len(got) != 2047 {
		b.Errorf("got %d bytes of metadata, want 2047", len(got))
	}
	a.wantCode("more than 2 KiB of metadata", a.put("described", nil, metadata(2049)), "MetadataTooLarge")
	a.wantCode("versioning", a.EnableVersioning(a.Context(), bucket), "VersioningNotConfigured")
	rules := &lifecycle.Configuration{Rules: []lifecycle.Rule{{ID: "expire", Status: "Enabled", Expiration: lifecycle.Expiration{Days: 1}}}}
	a.wantCode("lifecycle rules", a.SetBucketLifecycle(a.Context(), bucket, rules), "NotImplemented")

	a.must(a.put("encrypted", []byte("clear"), minio.PutObjectOptions{ServerSideEncryption: encrypt.NewSSE()}))
	if got := string(b.readFile(b.path("encrypted"))); got != "clear" {
		b.Errorf("the file of an object with SSE-S3 holds %q", got)
	}
}

// theListOfPartsMustFit does not upload thousands of parts, which would take tens of gigabytes. It stores the attribute
// that versitygw would store for them: the ends of the parts, as compressed JSON.
func theListOfPartsMustFit(a, _ *gateway) {
	const attribute, maxParts, largestPart = "user.mp-metadata", 4000, 5 << 30
	u := a.beginUpload("parts")
	_, err := a.PutObjectPart(a.Context(), bucket, u.key, u.id, maxParts+1, strings.NewReader("x"), 1, minio.PutObjectPartOptions{})
	a.wantCode("a part beyond the guide's limit", err, "InvalidArgument")
	a.must(a.putPart(u, bytes.NewReader(random(1, partSize))))
	_, err = a.complete(u)
	a.must(err)

	store := func(parts int, size int64) error {
		ends := make([]int64, parts)
		for i := range ends {
			ends[i] = int64(i+1) * size
		}
		var value bytes.Buffer
		w := gzip.NewWriter(&value)
		a.must(json.NewEncoder(w).Encode(map[string]any{"uploadId": u.id, "parts": ends}))
		a.must(w.Close())
		return unix.Setxattr(a.path(u.key), attribute, value.Bytes(), unix.XATTR_REPLACE)
	}
	a.must(store(maxParts, largestPart))
	if err := store(10_000, partSize); err != unix.ENOSPC {
		a.Errorf("the list of 10,000 parts: got %v, want ENOSPC", err)
	}
	a.must(a.RemoveObject(a.Context(), bucket, u.key, minio.RemoveObjectOptions{}))
}

func limitsOnSpaceGiveErrors(a, _ *gateway) {
	part := random(1, partSize)
	u := a.beginUpload("twice")
	a.must(a.putPart(u, bytes.NewReader(part)))
	a.shell(fmt.Sprint("strake fs quota set objects --bytes 8MiB --user ", gatewayUser))
	var err error
	await(func() bool { // A limit takes a moment to reach the nodes.
		err = a.put("large", part, plain)
		a.must(a.RemoveObject(a.Context(), bucket, "large", minio.RemoveObjectOptions{}))
		return err != nil
	})
	a.wantCode("an object beyond the quota", err, "QuotaExceeded")
	_, err = a.complete(u)
	a.wantCode("an upload that fits only once", err, "QuotaExceeded")

	a.shell(fmt.Sprint("strake fs set objects --size 8MiB; strake fs quota set objects --bytes 1GiB --user ", gatewayUser))
	await(func() bool {
		err = a.put("large", part, plain)
		return err != nil && minio.ToErrorResponse(err).Code != "QuotaExceeded"
	})
	a.wantCode("an object beyond the size", err, "InsufficientStorage")
}

func TestADatasetIsAReadOnlyBucket(t *testing.T) {
	const heading, name = "Serve a dataset", "imagenet"
	m, data := newSite(t).newMachine(), random(1, 3<<20)
	m.must(os.MkdirAll(m.mnt+"/source/train", 0o755))
	m.must(os.WriteFile(m.mnt+"/source/train/1.jpg", data, 0o644))
	m.shell("strake dataset import imagenet@v1 /mnt/source")
	m.mount(m.guide(heading, 0), "datasets/imagenet")
	g := m.serve(m.guide(heading, 1))

	if keys := g.keys(name, ""); !slices.Equal(keys, []string{"train/1.jpg"}) {
		t.Errorf("got the keys %q", keys)
	}
	var o minio.GetObjectOptions
	g.must(o.SetRange(1000, 2<<20))
	if got, err := g.get(name, "train/1.jpg", o); err != nil || !bytes.Equal(got, data[1000:2<<20+1]) {
		t.Errorf("a range: got %d bytes that differ, and %v", len(got), err)
	}
	if info, err := g.StatObject(t.Context(), name, "train/1.jpg", minio.StatObjectOptions{}); err != nil || info.ETag != "" {
		t.Errorf("got the ETag %q and %v, want neither", info.ETag, err)
	}
	g.wantCode("a removal", g.RemoveObject(t.Context(), name, "train/1.jpg", minio.RemoveObjectOptions{}), "AccessDenied")
}
