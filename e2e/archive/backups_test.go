package archive

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"strake/client/checkpoint"
	"strake/client/filesys"
	"strake/internal/skiptest"
)

// manual returns the strake commands of the first shell block under a heading of docs/guides/archives.md.
func (s *site) manual(heading string, replace ...string) (lines []string) {
	return s.blockOf("guides/archives.md", heading, 0, replace...)
}

// blockOf returns the strake commands of a page's shell block, which it counts from 0 after a heading.
func (s *site) blockOf(page, heading string, n int, replace ...string) (lines []string) {
	text, err := os.ReadFile("../../docs/" + page)
	s.must(err)
	_, section, _ := strings.Cut(string(text), "# "+heading+"\n")
	block := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1)[n][1]
	for line := range strings.Lines(strings.NewReplacer(append(replace, "s3://backup/cell1", store)...).Replace(block)) {
		lines = append(lines, strings.TrimPrefix(strings.Split(line, "#")[0], "strake "))
	}
	return lines
}

func (s *site) tool(name string, args ...string) []byte {
	s.Helper()
	if _, err := exec.LookPath(name); err != nil {
		skiptest.Missing(s.TB, "%v", err)
	}
	out, err := exec.CommandContext(s.Context(), name, args...).Output()
	s.must(err)
	return out
}

func TestEncryptedArchivesRestoreToFilesWithoutACell(t *testing.T) {
	s, dir := start(t), t.TempDir()
	key, other, image := filepath.Join(dir, "key"), filepath.Join(dir, "other"), filepath.Join(dir, "image")
	data := slices.Concat(bytes.Repeat([]byte("confidential...."), 1<<16), make([]byte, 9<<20), random(1, 1<<20))
	s.snapshot("train@monday", data)
	for _, line := range s.manual("Encrypt", "/etc/strake/archive.key", key) {
		s.run(line)
	}
	s.refused("archive keygen "+key, "already-exists", "may need it")
	for _, path := range s.objects("train/data/*/*") {
		object, err := os.ReadFile(path)
		if s.must(err); !bytes.HasPrefix(object, []byte("age-encryption.org/v1")) || bytes.Contains(object, []byte("confidential")) {
			t.Errorf("%s is not encrypted", path)
		}
		if bytes.Count(object, []byte("age-encryption.org/v1")) == 1 && !bytes.HasPrefix(s.tool("age", "-d", "-i", key, path), []byte(`{"leaves"`)) {
			t.Errorf("age does not decrypt the page %s", path)
		}
	}

	s.tool("age-keygen", "-o", other)
	s.run("fs create runs --size 64MiB")
	cell, err := s.cell.Dial(t.Context())
	s.must(err)
	defer cell.Close()
	fs, err := filesys.Open(t.Context(), cell, "runs", filesys.Options{})
	s.must(err)
	s.must(fs.Mkdir(t.Context(), "größe", 0o750))
	file, err := fs.OpenFile(t.Context(), "größe/model", os.O_CREATE|os.O_WRONLY, 0o640)
	s.must(err)
	for _, at := range []int{0, 10 << 20} {
		_, err = file.WriteAt(t.Context(), data[at:][:1<<20], int64(at))
		s.must(err)
	}
	s.must(file.Close(t.Context()))
	s.must(fs.Close(t.Context()))
	s.run("snapshot create runs@1")
	s.run("archive create runs@1 " + store + " --encryption-key " + other)

	const noCell = "STRAKE_CELL=127.0.0.1:1"
	restore := "archive restore train@monday " + store + " --to-file " + image
	s.refused(restore, "unauthenticated", "--encryption-key", noCell)
	s.refused(restore+" --encryption-key "+other, "unauthenticated", "the key file has key", noCell)
	s.run(restore+" --encryption-key "+key, noCell)
	s.refused(restore+" --encryption-key "+key, "already-exists", "--force", noCell)
	if got, err := os.ReadFile(image); err != nil || !bytes.Equal(got, data) {
		t.Errorf("the image differs (%v)", err)
	}
	if info, err := os.Stat(image); err != nil || info.Mode() != 0o600 {
		t.Errorf("the image is not private: %v, %v", info, err)
	}
	s.run("archive restore runs@1 "+store+" --to-file "+image+" --force --encryption-key "+other, noCell)
	if info, err := os.Stat(image); err != nil || info.Size() > 3<<20 {
		t.Errorf("the tar file holds the zeros of a hole: %v, %v", info, err)
	}
	s.tool("tar", "xf", image, "-C", dir)
	if got, err := os.ReadFile(filepath.Join(dir, "größe/model")); err != nil || !bytes.Equal(got, data) {
		t.Errorf("the file from the tar file differs (%v)", err)
	}
}

func TestOnePolicyBacksUpATenantAndVerifiesIt(t *testing.T) {
	s, key := start(t), filepath.Join(t.TempDir(), "key")
	s.run("archive keygen " + key)
	for _, line := range s.manual("Policies", "/etc/strake/s3", s.credentials+" --encryption-key "+key, "--verify-every 7d --verify-sample 5%", "--verify-every 1s") {
		if strings.Contains(line, "vision/") {
			if _, notes, err := s.try(line); err != nil || !strings.Contains(notes, "no volume matches vision/*") {
				t.Fatal(notes, err)
			}
		}
	}
	s.snapshot("vision/v@mine", random(1, 1<<20))
	s.refused("policy set vision --every 1h --keep 1", "not-found", "write vision/")
	s.run("tag create vision/v@v1")
	cell, err := s.cell.Dial(t.Context())
	s.must(err)
	defer cell.Close()
	save, err := checkpoint.Begin(t.Context(), cell, "vision/run", 7)
	s.must(err)
	_, err = save.Commit(t.Context(), []int64{0}, []byte("metadata"))
	s.must(err)
	for _, name := range []string{`vision/v@auto-\S+`, "vision/v@v1", "vision/run@step-7"} {
		s.eventually("archive ls "+store, regexp.MustCompile(name+` +complete .* [0-9a-f]{16}\n`).MatchString)
	}
	s.eventually("policy ls", regexp.MustCompile(`vision/v .*from vision/\*, tags, encrypted, verified`).MatchString)
	s.refused("policy set vision/ --every 1h --keep 9 --keep-monthly 99 --to "+store+" --s3-credentials "+s.credentials, "invalid-argument", "stop encrypting")
	s.refused("policy set vision/ --every 1h --keep 9 --yes --to "+store+" --s3-credentials "+s.credentials, "unauthenticated", "--unencrypted")

	for _, path := range s.objects("../vision/v/data/*/*") {
		if info, err := os.Stat(path); err == nil && info.Size() > 1<<20 {
			s.must(os.WriteFile(path, make([]byte, info.Size()), 0o644))
		}
	}
	s.eventually("events -o json", contains("archive-damaged"))
	s.eventually("archive verify --all "+store+" --encryption-key "+key, contains("vision/v@v1 is intact")) // the policy has repaired them
}

func TestAnArchivedCheckpointBecomesTheDirectoryOfAnExport(t *testing.T) {
	s, dir, ctx := start(t), t.TempDir(), t.Context()
	metadata, err := os.ReadFile("../../ctl/dcp/testdata/metadata.v1")
	s.must(err)
	cell, err := s.cell.Dial(ctx)
	s.must(err)
	defer cell.Close()
	save, err := checkpoint.Begin(ctx, cell, "run", 7)
	s.must(err)
	for rank, offsets := range [][]int64{{0, 5 << 30}, {0}} { // where that metadata has its items
		vol, err := checkpoint.OpenRank(ctx, cell, save.ID(), rank, slices.Max(offsets)+4096)
		s.must(err)
		for i, at := range offsets {
			_, err = vol.WriteAt(random(byte(2*rank+i), 4096), at)
			s.must(err)
		}
		s.must(vol.Close())
	}
	_, err = save.Commit(ctx, []int64{5<<30 + 864, 12}, metadata)
	s.must(err)
	s.run("checkpoint export run " + dir + "/exported")
	s.run("archive create run --checkpoint " + store)
	s.run("archive restore run@step-7 "+store+" --to-file "+dir+"/restored", "STRAKE_CELL=127.0.0.1:1")
	s.tool("diff", "-r", dir+"/exported", dir+"/restored")
}
