package archive

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"strake/client"
	"strake/client/filesys"
	"strake/ctl/bench/localcell"
	"strake/e2e/archive/s3test"
	"strake/e2e/testcell"
)

// newNeighbor starts another cell that uses the site's S3 server, through a proxy of its own.
func (s *site) newNeighbor(o localcell.Options) *site {
	o.Binary = *strake
	n := &site{TB: s.TB, server: s.server, bucket: s.bucket, cell: testcell.New(s.TB, o), proxy: s3test.NewProxy(s.TB, s.server)}
	n.endpoint, n.credentials = n.proxy.Endpoint, filepath.Join(s.TempDir(), "credentials")
	s.must(os.WriteFile(n.credentials, s3test.CredentialsFile(n.endpoint), 0o600))
	return n
}

// follow types a block of a guide, with shorter periods, and returns the output.
func (s *site) follow(guide, heading string, block int, replace ...string) (out string) {
	s.Helper()
	replace = append(replace, "'", "", "--every 5m", "--every 2s", "/etc/strake/s3", s.credentials, "s3://backup/cell2", store+"2",
		" --from", " --s3-credentials "+s.credentials+" --from")
	for _, line := range s.blockOf("guides/"+guide, heading, block, replace...) {
		out += s.run(line)
	}
	return out
}

type replica struct{ Name, State, Step, Problem string }

func replicasIn(out string) map[string]replica {
	var list struct{ Replicas []replica }
	_ = json.Unmarshal([]byte(out), &list) // It then has none.
	byName := map[string]replica{}
	for _, r := range list.Replicas {
		byName[r.Name] = r
	}
	return byName
}

// awaitStep waits until a replica's newest step passes, and returns its name.
func (s *site) awaitStep(name string, ok func(step string) bool) string {
	s.Helper()
	out := s.eventually("standby ls -o json", func(out string) bool {
		step := replicasIn(out)[name].Step
		return step != "" && ok(step)
	})
	return replicasIn(out)[name].Step
}

// wantListedReplicas checks which names volume ls marks as replicas, in its table and in its JSON.
func (s *site) wantListedReplicas(want ...string) {
	s.Helper()
	var inTable, inJSON []string
	for line := range strings.Lines(s.run("volume ls")) {
		if strings.Contains(line, "  standby  ") {
			inTable = append(inTable, strings.Fields(line)[0])
		}
	}
	var list struct {
		Volumes []struct {
			Name    string
			Standby bool
		}
	}
	s.must(json.Unmarshal([]byte(s.run("volume ls -o json")), &list))
	for _, v := range list.Volumes {
		if v.Standby {
			inJSON = append(inJSON, v.Name)
		}
	}
	if !slices.Equal(inTable, want) || !slices.Equal(inJSON, want) {
		s.Errorf("volume ls marks %q in its table and %q in its JSON, want %q", inTable, inJSON, want)
	}
}

// A journal is a volume and a file system that a program writes in rounds. Each round changes one block, and then
// the round's number. So that number says what everything else must hold.
const (
	journalVolume = "vision/train"
	journalFiles  = "vision/runs"
	journalBlocks = 512
	blockBytes    = 4096
)

func blockOfRound(round uint64) (offset int64, data []byte) {
	data = random(byte(round), blockBytes)
	binary.LittleEndian.PutUint64(data, round)
	return int64(1+round*37%(journalBlocks-1)) * blockBytes, data
}

func imageAfter(rounds uint64) []byte {
	image := make([]byte, journalBlocks*blockBytes)
	for round := uint64(1); round <= rounds; round++ {
		offset, data := blockOfRound(round)
		copy(image[offset:], data)
	}
	binary.LittleEndian.PutUint64(image, rounds)
	return image
}

func writeRound(ctx context.Context, vol *client.Volume, file *filesys.File, round uint64) error {
	offset, data := blockOfRound(round)
	number := binary.LittleEndian.AppendUint64(make([]byte, 0, blockBytes), round)[:blockBytes]
	for _, write := range []struct {
		offset int64
		data   []byte
	}{{offset, data}, {0, number}} {
		_, volumeErr := vol.WriteAt(write.data, write.offset)
		_, fileErr := file.WriteAt(ctx, write.data, write.offset)
		if err := errors.Join(volumeErr, fileErr, vol.Flush(ctx), file.Sync(ctx)); err != nil {
			return err
		}
	}
	return nil
}

func (s *site) openJournalFile(flag int) (*filesys.File, func()) {
	s.Helper()
	ctx := s.Context()
	cell, err := s.cell.Dial(ctx)
	s.must(err)
	fs, err := filesys.Open(ctx, cell, journalFiles, filesys.Options{})
	s.must(err)
	file, err := fs.OpenFile(ctx, "journal", flag, 0o644)
	s.must(err)
	return file, func() { s.must(errors.Join(file.Close(ctx), fs.Close(ctx), cell.Close())) }
}

// startWriter continues the journal after a round. The function that it returns stops the writer, and returns its last round.
func (s *site) startWriter(round uint64) (stop func() uint64) {
	vol := s.open(journalVolume, true)
	file, closeFile := s.openJournalFile(os.O_CREATE | os.O_RDWR)
	s.must(file.Truncate(s.Context(), journalBlocks*blockBytes))
	running, cancel := context.WithCancel(s.Context())
	ended := make(chan error, 1)
	go func() {
		var err error
		for more := true; more && err == nil; more = running.Err() == nil {
			round++
			err = writeRound(s.Context(), vol, file, round)
		}
		ended <- err
	}()
	return func() uint64 {
		cancel()
		s.must(errors.Join(<-ended, vol.Close()))
		closeFile()
		return round
	}
}

// roundsIn checks that an image is one that the writer has left at some moment, and returns its last whole round.
func (s *site) roundsIn(what string, image []byte) uint64 {
	s.Helper()
	rounds := binary.LittleEndian.Uint64(image)
	begun := imageAfter(rounds + 1)
	binary.LittleEndian.PutUint64(begun, rounds)
	if !bytes.Equal(image, imageAfter(rounds)) && !bytes.Equal(image, begun) {
		s.Fatalf("%s is not what the writer had after round %d", what, rounds)
	}
	return rounds
}

// journal returns the content of the volume and of the file.
func (s *site) journal() (ofVolume, ofFile []byte) {
	s.Helper()
	file, closeFile := s.openJournalFile(os.O_RDONLY)
	defer closeFile()
	ofFile = make([]byte, journalBlocks*blockBytes)
	_, err := file.ReadAt(s.Context(), ofFile, 0)
	s.must(err)
	return []byte(s.run("volume export " + journalVolume + " -")), ofFile
}

// TestTheStandbyRunbook takes every step of docs/guides/standby.md and docs/guides/failover.md
// with two cells, while a program writes.
func TestTheStandbyRunbook(t *testing.T) {
	first := start(t)
	second := first.newNeighbor(localcell.Options{Chunkds: 3})
	onlyReads := func(r *http.Request) s3test.Fault {
		if r.Method != http.MethodGet && r.Method != http.MethodHead && !strings.Contains(r.URL.String(), "cell2") {
			t.Errorf("the second cell has sent %s %s", r.Method, r.URL)
		}
		return s3test.None
	}
	second.proxy.Inject(onlyReads)
	export, drill := filepath.Join(t.TempDir(), "train.img"), filepath.Join(t.TempDir(), "drill.img")
	first.run(fmt.Sprintf("volume create %s --size %d", journalVolume, journalBlocks*blockBytes))
	first.run("fs create " + journalFiles + " --size 256MiB")
	stop := first.startWriter(0)

	first.follow("standby.md", "Set it up", 0)
	second.follow("standby.md", "Set it up", 1)
	for _, name := range []string{journalVolume, journalFiles} {
		var seen []string
		for len(seen) < 3 {
			seen = append(seen, second.awaitStep(name, func(step string) bool { return !slices.Contains(seen, step) }))
		}
	}
	second.follow("standby.md", "Use what has arrived", 0, "train.img", export)
	second.roundsIn("the export", second.readFile(export))
	second.refused("volume import "+journalVolume+" "+export+" --force --yes", "read-only", "standby promote")
	second.wantListedReplicas(journalFiles, journalVolume)

	second.run("standby rm vision/*") // At one step in two seconds, the step of the drill might be pruned before it is cloned.
	step := second.awaitStep(journalVolume, contains(""))
	second.follow("standby.md", "Run a drill", 0, "STEP", step, "drill.img", drill)
	second.roundsIn("the clone", second.readFile(drill))
	second.follow("standby.md", "Set it up", 1)
	second.awaitStep(journalVolume, func(newest string) bool { return newest != step })

	// The second cell takes over while the first still writes, and cannot reach the store.
	second.proxy.Inject(func(*http.Request) s3test.Fault { return s3test.Drop })
	promoted := replicasIn(second.run("standby promote vision/* --catch-up=false -o json"))
	written := stop()
	second.wantListedReplicas()
	second.proxy.Inject(onlyReads)
	volume, file := second.journal()
	ofVolume, ofFile := second.roundsIn("the volume", volume), second.roundsIn("the file", file)
	if min(ofVolume, ofFile) == 0 || max(ofVolume, ofFile) > written {
		t.Fatalf("the promoted cell has %d and %d of %d rounds", ofVolume, ofFile, written)
	}
	step = promoted[journalVolume].Step
	second.follow("failover.md", "If both cells were written", 0, "STEP", step)
	second.wantOutput("volume export vision/train-cell1 -", volume)
	second.run("volume rm vision/train-cell1 --now --yes")
	second.refused("policy set vision/* --every 1h --keep 1 --to "+store+" --s3-credentials "+second.credentials, "conflict", "has been a standby")
	second.follow("failover.md", "Take over after a disaster", 0)

	moveBack(first, second, min(ofVolume, ofFile))
}

// moveBack lets the second cell continue the journal, and then moves it to the first, which must get every byte.
func moveBack(first, second *site, rounds uint64) {
	stop := second.startWriter(rounds)
	first.follow("failover.md", "Go back", 0)
	first.awaitStep(journalVolume, contains(""))
	first.awaitStep(journalFiles, contains(""))
	stop()
	wantVolume, wantFile := second.journal()

	swapped := []string{"s3://backup/cell1", store + "2"}
	second.follow("failover.md", "Move without losing anything", 0, swapped...)
	first.follow("failover.md", "Move without losing anything", 1)
	// The old volumes may have more snapshots than the policy keeps, because those were waiting to be archived.
	first.follow("failover.md", "Take over after a disaster", 0, "s3://backup/cell2", store+" --yes")
	if volume, file := first.journal(); !bytes.Equal(volume, wantVolume) || !bytes.Equal(file, wantFile) {
		first.Error("the move has lost data")
	}
	first.startWriter(rounds)()
}

func (s *site) readFile(path string) []byte {
	s.Helper()
	data, err := os.ReadFile(path)
	s.must(err)
	return data
}

func TestAPromotionCatchesUpOrChangesNothing(t *testing.T) {
	first := start(t)
	second := first.newNeighbor(localcell.Options{Chunkds: 3})
	backUp := func(name string, seed byte) {
		first.snapshot(name, random(seed, blockBytes))
		first.run("archive create " + name + " " + store)
	}
	backUp("v@monday", 1)
	create := "standby create * --every 1000h --from " + store + " --s3-credentials " + second.credentials
	second.run(create)
	second.awaitStep("v", contains("monday"))
	first.run("snapshot create v@tuesday")
	first.run("archive create v@tuesday " + store)
	backUp("new@tuesday", 2)

	second.must(os.Rename(second.credentials, second.credentials+".away"))
	second.refused("standby promote *", "unavailable", "nothing is promoted")
	second.wantListedReplicas("v")
	second.must(os.Rename(second.credentials+".away", second.credentials))
	promoted := replicasIn(second.run("standby promote * -o json"))
	for _, name := range []string{"v", "new"} {
		if r := promoted[name]; r.State != "promoted" || r.Step != "tuesday" {
			t.Errorf("%s is %+v", name, r)
		}
	}
}

func TestAPromotionWarnsOfWithdrawnDataAndSkipsAnEvictedDataset(t *testing.T) {
	first := start(t)
	second := first.newNeighbor(localcell.Options{Chunkds: 3})
	publish := func(name string, seed byte) {
		dir := t.TempDir()
		first.must(os.WriteFile(filepath.Join(dir, "file"), random(seed, blockBytes), 0o644))
		first.run("dataset import " + name + " " + dir)
	}
	publish("lab/cold@v1", 1)
	first.run("archive create lab/cold@v1 " + store + " --evict")
	first.run("policy set lab/ --tags --to " + store + " --s3-credentials " + first.credentials)
	publish("lab/d@v1", 2)
	second.run("standby create lab/ --every 2s --from " + store + " --s3-credentials " + second.credentials)
	second.awaitStep("lab/d", contains("v1"))
	first.run("volume rm lab/d --now --yes")
	publish("lab/d@v1", 3)
	second.eventually("standby ls", contains("failing"))
	second.refused("standby promote lab/", "conflict", "another volume")
	out := second.run("standby promote lab/ --catch-up=false")
	t.Log(out)
	for _, want := range []string{"it was failing", "another volume", "the newer archive lab/d@v1.", "lab/cold@v1, is evicted"} {
		if !strings.Contains(out, want) {
			t.Errorf("the promotion does not say %q", want)
		}
	}
}
