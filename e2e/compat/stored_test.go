package compat

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"strake/client"
	"strake/client/checkpoint"
	"strake/e2e/archive/s3test"
	"strake/e2e/release"
	"strake/internal/layout"
	"strake/meta/backup"
	"strake/meta/state"
)

// storedCases are the kinds of data that must survive an upgrade, beside the volumes of fill.
//
// A case stores its data in the release's cell with c.old, and returns a check. The check
// runs after every server was killed and started again from the working tree. Whatever a
// case leaves in c.want is then read with each client that the cell accepts.
var storedCases = []struct {
	since release.Release
	store func(c *cell) (check func())
}{
	{release.First, storeGarbage},
	{release.First, storeMetadataBackup},
	{release.Second, storeDataset},
	{release.Second, storeCheckpoints},
	{release.Second, storeArchives},
	{release.Second, storeTenants},
	{release.Second, storeCertificates},
	{release.Third, storeEncryptedArchives},
	{release.Third, storeFileSystems},
}

// storeCases stores each case that the cell's release supports, and returns their checks.
func (c *cell) storeCases() (checks []func()) {
	for _, s := range storedCases {
		if c.baseline.release >= s.since {
			checks = append(checks, s.store(c))
		}
	}
	return checks
}

// randomFile writes n random bytes to a file, and returns them.
func (c *cell) randomFile(path string, n int) string {
	data := make([]byte, n)
	c.random.Read(data)
	must(c.t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(c.t, os.WriteFile(path, data, 0o644))
	return string(data)
}

// prints checks the output of a command of the working tree.
func (c *cell) prints(want, format string, args ...any) {
	c.t.Helper()
	if got := c.run(c.current, format, args...); got != want {
		c.t.Errorf("%s: got %d bytes that differ from the %d stored", fmt.Sprintf(format, args...), len(got), len(want))
	}
}

// storeGarbage leaves garbage in a snapshot with a clone, which the releases never free.
func storeGarbage(c *cell) func() {
	c.create(c.old, "aged", "--k 4 --m 2")
	for i := range 4 {
		c.write(c.old, "aged", 0, volumeSize-i*100_000)
	}
	c.snapshot(c.old, "snapshot", "aged@kept")
	c.clone(c.old, "aged@kept", "aged-clone")
	c.write(c.old, "aged-clone", mib, 5000)
	return func() {
		c.eventually(func() bool {
			var info client.VolumeInfo
			must(c.t, json.Unmarshal([]byte(c.run(c.current, "volume show aged -o json")), &info))
			return info.StoredBytes <= volumeSize*3/2+8*mib
		})
	}
}

// storeMetadataBackup covers the release's snapshots of the metadata, which a cell this young has not written yet.
func storeMetadataBackup(c *cell) func() {
	file := filepath.Join(c.t.TempDir(), "cell.meta")
	c.run(c.old, "meta backup %s", file)
	return func() {
		stored, err := os.ReadFile(file)
		must(c.t, err)
		_, snapshot, err := backup.Open(bytes.NewReader(stored), int64(len(stored)))
		must(c.t, err)
		restored, err := state.Restore(snapshot)
		must(c.t, err)
		_, err = restored.View().FindSnapshot(state.VolumeRef{Tenant: layout.DefaultTenant, Name: "base"}, "v1")
		must(c.t, err)
	}
}

func storeDataset(c *cell) func() {
	dir, files := c.t.TempDir(), map[string]string{}
	for name, size := range map[string]int{"empty": 0, "train/größe.jpg": 5000, "train/large.bin": mib + 1} {
		files[name] = c.randomFile(filepath.Join(dir, name), size)
	}
	must(c.t, os.Symlink("train/large.bin", filepath.Join(dir, "link")))
	c.run(c.old, "dataset import images@v1 %s", dir)
	c.digest(c.old, "images@v1")
	sameTotals, sameFiles := c.remember("dataset show images@v1"), c.remember("dataset ls images@v1 --long")
	return func() {
		sameTotals()
		sameFiles()
		// A new version reuses the files of the release's.
		c.randomFile(filepath.Join(dir, "new"), 100)
		c.run(c.current, "dataset import images@v2 %s", dir)
		for _, version := range []string{"images@v1", "images@v2"} {
			c.digest(c.current, version)
			c.run(c.current, "dataset verify %s", version)
			for name, want := range files {
				c.prints(want, "dataset cat %s %s", version, name)
			}
		}
	}
}

// saveCheckpoint saves a checkpoint with the release's library. The check that it returns
// loads it with the working tree's, from the given run.
func (c *cell) saveCheckpoint(name string, step int64) (check func(run string)) {
	const metadata = "the application's metadata"
	source, err := os.ReadFile(filepath.Join("testdata", "checkpoint.go"))
	must(c.t, err)
	program := filepath.Join(filepath.Dir(c.server), "checkpoint")
	if _, err := os.Stat(program); err != nil {
		must(c.t, compile(c.t, string(source), c.baseline.source, "-ldflags=-s -w", "-o", program))
	}
	args, ranks := []string{c.Cell, name, fmt.Sprint(step), metadata}, []string{}
	for _, size := range []int{mib, 0, 8192} {
		file := filepath.Join(c.t.TempDir(), "rank")
		args, ranks = append(args, file), append(ranks, c.randomFile(file, size))
	}
	run(c.t, "", program, args...)
	return func(name string) {
		cell, err := c.Dial(c.t.Context())
		must(c.t, err)
		defer cell.Close()
		saved, err := checkpoint.Open(c.t.Context(), cell, name, step)
		must(c.t, err)
		defer saved.Close()
		got := make([]byte, saved.MetadataBytes)
		must(c.t, saved.ReadMetadata(c.t.Context(), got))
		if string(got) != metadata || len(saved.Ranks) != len(ranks) {
			c.t.Fatalf("step %d of %s has %d ranks and the metadata %q, want %d and %q", step, name, len(saved.Ranks), got, len(ranks), metadata)
		}
		for i, rank := range saved.Ranks {
			if rank.Bytes > 0 || ranks[i] != "" {
				c.prints(ranks[i], "volume export %s - --bytes %d", rank.Snapshot, rank.Bytes)
			}
		}
	}
}

func storeCheckpoints(c *cell) func() {
	first, second := c.saveCheckpoint("run1", 100), c.saveCheckpoint("run1", 200)
	sameList := c.remember("checkpoint ls run1")
	return func() {
		sameList()
		first("run1")
		c.run(c.current, "checkpoint rm run1 --keep 1 --yes")
		second("run1")
	}
}

// startStore starts an S3 server, and returns the arguments that name a prefix in it.
func (c *cell) startStore() string {
	keys := filepath.Join(c.t.TempDir(), "s3")
	must(c.t, os.WriteFile(keys, s3test.CredentialsFile(s3test.Start(c.t).Endpoint), 0o600))
	return fmt.Sprintf("s3://%s/cell --s3-credentials %s", s3test.Bucket, keys)
}

// newArchiveKey has the release make an encryption key, and returns the flag that uses it.
func (c *cell) newArchiveKey() string {
	key := filepath.Join(c.t.TempDir(), "archive.key")
	c.run(c.old, "archive keygen %s", key)
	return "--encryption-key " + key
}

func storeArchives(c *cell) func() {
	store := c.startStore()
	c.create(c.old, "archived", "")
	for i, name := range []string{"archived@full", "archived@incremental"} {
		c.write(c.old, "archived", i*mib/2, mib)
		c.snapshot(c.old, "tag", name)
		c.digest(c.old, name)
		c.run(c.old, "archive create %s %s", name, store)
	}
	digest := c.digest(c.old, "archived@incremental")
	loads := c.saveCheckpoint("run2", 7)
	c.run(c.old, "archive create run2 %s --checkpoint", store)
	sameList := c.remember("archive ls " + store)
	return func() {
		sameList()
		c.run(c.current, "archive restore run2@step-7 %s --as run3", store)
		loads("run3")
		// A new archive shares the release's objects, and outlives the archive that uploaded them.
		c.write(c.current, "archived", 4*mib, 4096)
		c.snapshot(c.current, "snapshot", "archived@new")
		c.run(c.current, "archive create archived@new %s", store)
		c.run(c.current, "archive rm archived@full %s --yes", store)
		for _, name := range []string{"incremental", "new"} {
			c.run(c.current, "archive verify archived@%s %s", name, store)
			c.run(c.current, "archive restore archived@%s %s --as restored-%[1]s", name, store)
			c.want["restored-"+name] = slices.Clone(c.want["archived@"+name])
		}
		if got := c.digest(c.current, "restored-incremental@incremental"); got != digest {
			c.t.Errorf("the restored tag has the digest %s, want %s", got, digest)
		}
	}
}

// storeEncryptedArchives archives a volume that is mostly compressible, so both kinds of frame are stored.
func storeEncryptedArchives(c *cell) func() {
	store, key := c.startStore(), c.newArchiveKey()
	c.create(c.old, "secret", "")
	text := strings.Repeat("compress", mib/8)
	file := filepath.Join(c.t.TempDir(), "text")
	must(c.t, os.WriteFile(file, []byte(text), 0o600))
	c.run(c.old, "volume import secret %s", file)
	copy(c.want["secret"], text)
	for i, name := range []string{"secret@full", "secret@incremental"} {
		c.write(c.old, "secret", (2+i)*mib, 300_000)
		c.snapshot(c.old, "snapshot", name)
		c.run(c.old, "archive create %s %s %s", name, store, key)
	}
	sameList := c.remember("archive ls " + store)
	return func() {
		sameList()
		c.fails("unauthenticated", c.current, "archive restore secret@full %s --as no-key", store)
		// A new archive builds on the release's encrypted objects.
		c.write(c.current, "secret", 5*mib, 4096)
		c.snapshot(c.current, "snapshot", "secret@new")
		c.run(c.current, "archive create secret@new %s %s", store, key)
		c.run(c.current, "archive verify --all %s %s", store, key)
		for _, name := range []string{"incremental", "new"} {
			c.run(c.current, "archive restore secret@%s %s %s --as decrypted-%[1]s", name, store, key)
			c.want["decrypted-"+name] = slices.Clone(c.want["secret@"+name])
		}
	}
}

// issue has the release write a client's credentials, and returns the flag that uses them.
func (c *cell) issue(name, tenant string) string {
	dir := filepath.Join(c.t.TempDir(), name)
	c.run(c.old, "ca issue --role client --name %s --tenant %s --out %s --credentials %s", name, tenant, dir, c.credentials)
	return "--credentials " + dir
}

func storeTenants(c *cell) func() {
	c.run(c.old, "tenant create vision --quota-volumes 1 --quota-bytes 1GiB --limit 500MiB --limit-iops 90000 --classes training,nightly")
	c.run(c.old, "tenant create speech")
	c.create(c.old, "vision/data", "")
	c.write(c.old, "vision/data", 0, 100_000)
	c.snapshot(c.old, "tag", "vision/data@shared")
	c.digest(c.old, "vision/data@shared")
	c.run(c.old, "tag share vision/data@shared speech")
	vision, speech := c.issue("ann", "vision"), c.issue("ben", "speech")
	same := []func(){
		c.remember("tenant show vision", "stored_bytes", "served"), // served is the rate of the last seconds
		c.remember("tag shares"),
		c.remember("audit --after 0 --most 3"),
	}
	return func() {
		for _, check := range same {
			check()
		}
		c.prints(string(c.want["vision/data"]), "volume export data - %s", vision)
		c.prints(string(c.want["vision/data@shared"]), "volume export vision/data@shared - %s", speech)
		c.fails("not-found", c.current, "volume show vision/data %s", speech)
		c.fails("no-space", c.current, "volume create second --size 1MiB %s", vision)
	}
}

// storeCertificates covers clients' credentials. Those of the servers are also the release's.
func storeCertificates(c *cell) func() {
	admin := "--credentials " + c.credentials
	valid, revoked := c.issue("valid", "default"), c.issue("revoked", "default")
	c.run(c.old, "ca revoke client/revoked --yes %s", admin)
	sameIdentity, sameRevoked := c.remember("ca show "+valid), c.remember("ca revoked "+admin)
	return func() {
		sameIdentity()
		sameRevoked()
		c.fails("unauthenticated", c.current, "volume ls %s", revoked)
		c.run(c.current, "ca renew %s", strings.TrimPrefix(valid, "--credentials "))
		// The release's CA signs a new certificate.
		token := filepath.Join(c.t.TempDir(), "token")
		must(c.t, os.WriteFile(token, []byte(c.run(c.current, "ca token --role client --tenant default --name late %s", admin)), 0o600))
		late := "--credentials " + filepath.Join(c.t.TempDir(), "late")
		c.run(c.current, "login --token-file %s %s", token, late)
		for _, credentials := range []string{admin, valid, late} {
			c.prints(string(c.want["base"]), "volume export base - %s", credentials)
		}
	}
}

// compile builds a program as a package of a source tree, without changing the tree.
func compile(t *testing.T, source, tree string, flags ...string) error {
	tree, err := filepath.Abs(tree)
	must(t, err)
	file, overlay := filepath.Join(t.TempDir(), "user.go"), filepath.Join(t.TempDir(), "overlay.json")
	replace, err := json.Marshal(map[string]map[string]string{"Replace": {filepath.Join(tree, "user", "user.go"): file}})
	must(t, err)
	must(t, os.WriteFile(file, []byte(source), 0o644))
	must(t, os.WriteFile(overlay, replace, 0o644))
	_, err = runIn(tree, "go", slices.Concat([]string{"build", "-gcflags=-e", "-overlay", overlay}, flags, []string{"./user"})...)
	return err
}
