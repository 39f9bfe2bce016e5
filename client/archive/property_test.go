package archive_test

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"strake/client/archive"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/skiptest"
)

var seeds = flag.Int("seeds", 2, "number of random histories of policies")

// TestNoHistoryOfPoliciesLosesOrLeaksAnArchive changes policies, patterns, names, volumes and keys at random, and checks that
//
//   - an archive goes only if a preview named it, or a newer archive of its volume has taken its place;
//   - all that a preview named goes, and an event names each;
//   - nothing on an encrypted prefix is plain;
//   - RestoreAll gives each name the newest archived data of the volume that has it.
//
// Meanwhile another tenant changes its tags and checkpoints, and two cells take turns as its standby; see versionHistory.
func TestNoHistoryOfPoliciesLosesOrLeaksAnArchive(t *testing.T) {
	skiptest.Long(t, "each history takes several seconds")
	const steps = 60
	for seed := range uint64(*seeds) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			withPolicies(t, func(w *world) {
				h := &history{world: w, random: rand.New(rand.NewPCG(seed, 0)), live: map[string]int{}, removed: map[uint64]modelVolume{}, known: map[string]content{}}
				h.start(seed%2 == 1)
				v := startVersions(h, rand.New(rand.NewPCG(seed, 1)))
				for range steps {
					v.change()
					h.step()
					v.check()
				}
				v.checkRestoreAll()
				v.moveAndComeBack()
				h.checkRecovery()
			})
		})
	}
}

// content is what a volume holds: its number, which no rename changes, and a count of the writes.
type content struct{ volume, version int }

type modelVolume struct {
	name   string
	number int
}

// history is a world, and what the test knows of it without asking the code under test.
type history struct {
	*world
	random *rand.Rand
	key    string // the prefix's key file, or ""

	live    map[string]int // the numbers of the volumes, by name
	removed map[uint64]modelVolume
	writes  int
	known   map[string]content // the archives after the last step
	named   []string           // by this step's preview
	manual  []string
}

var (
	someNames    = []string{"a1", "a2", "b1", "b2"}
	somePatterns = []string{"*", "a*", "?1"}
)

func pick[T any](h *history, from []T) T { return from[h.random.IntN(len(from))] }

// start gives the store an archive, and a policy that stays, so that the cell can always tell it of renames.
func (h *history) start(encrypted bool) {
	anchor := h.policy("anchor", 1)
	if encrypted {
		h.key = h.keyFile()
		h.store, anchor.KeyFile = h.storeWithKey(h.key), h.key
	}
	h.overwrite("anchor")
	h.set(anchor)
	for _, name := range someNames[:3] {
		h.overwrite(name)
	}
	h.check()
}

func (h *history) overwrite(name string) {
	h.writes++
	if h.live[name] == 0 {
		h.live[name] = h.writes
	}
	h.write(name, fmt.Sprint(h.live[name], h.writes))
}

func (h *history) step() {
	if time.Until(time.Now().Truncate(period).Add(period)) < settling+2*time.Second || h.random.IntN(4) == 0 {
		h.nextPeriod()
		h.check()
	}
	name, other := pick(h, someNames), pick(h, someNames)
	action := pick(h, []string{"write", "write", "set", "set", "pattern", "pattern", "unset", "unset", "rename", "rename", "remove", "undelete", "mimic", "archive"})
	h.Log(time.Now().Format(time.TimeOnly), action, name, other)
	switch {
	case action == "pattern":
		h.setPolicy(pick(h, somePatterns))
	case action == "unset":
		h.allow(h.cell.RemovePolicy(h.Context(), pick(h, append([]string{name, other}, somePatterns...))), errs.NotFound, errs.Conflict)
	case action == "undelete":
		h.undelete()
	case action == "write" || h.live[name] == 0:
		h.overwrite(name)
	case action == "set":
		h.setPolicy(name)
	case action == "rename":
		h.swap(name, other)
	case action == "remove":
		h.remove(name)
	default:
		h.snapshot(name, action == "archive")
	}
	h.settle()
	h.check()
}

func (h *history) allow(err error, kinds ...errs.Kind) {
	h.Helper()
	if !slices.Contains(kinds, errs.KindOf(err)) {
		h.must(err)
	}
}

// setPolicy sometimes forgets the key, and sets the policy even though the preview refuses that.
func (h *history) setPolicy(name string) {
	p := h.policy(name, pick(h, []int{1, 2, 100, 100}))
	p.KeepDaily, p.Adopt, p.KeyFile = h.random.IntN(2), h.random.IntN(4) == 0, h.key
	effect, err := archive.PreviewPolicy(h.Context(), h.cell, p)
	h.must(err)
	h.Logf("%+v: %+v", p, effect.Loss)
	if effect.Loss != nil {
		h.named = effect.Loss.Archives
	}
	if h.key != "" && h.random.IntN(5) == 0 {
		p.KeyFile, p.KeepArchives, p.Adopt, h.named = "", 1000, false, nil
		h.wantError(second(archive.PreviewPolicy(h.Context(), h.cell, p)), errs.Unauthenticated, "--unencrypted")
	}
	h.must(h.cell.SetPolicy(h.Context(), p))
}

// swap gives a volume another name, and the volume that has that name its own.
func (h *history) swap(name, other string) {
	if name == other {
		return
	}
	h.rename(name, "moving")
	if h.live[other] != 0 {
		h.rename(other, name)
	}
	h.rename("moving", other)
	h.live[name], h.live[other] = h.live[other], h.live[name]
}

func (h *history) remove(name string) {
	v, err := h.cell.Volume(h.Context(), name)
	h.must(err)
	now := h.random.IntN(3) == 0
	h.must(h.cell.RemoveVolume(h.Context(), name, now))
	if !now {
		h.removed[v.ID] = modelVolume{name, h.live[name]}
	}
	h.live[name] = 0
}

func (h *history) undelete() {
	for _, id := range slices.Sorted(maps.Keys(h.removed)) {
		if v := h.removed[id]; h.live[v.name] == 0 {
			h.must(second(h.cell.UndeleteVolume(h.Context(), v.name, id)))
			h.live[v.name] = v.number
			delete(h.removed, id)
			return
		}
	}
}

// snapshot takes one that is named like a policy's, and perhaps archives it by hand.
func (h *history) snapshot(name string, archived bool) {
	h.overwrite(name)
	snapshot := name + "@" + layout.ScheduledSnapshot(time.Now().Truncate(period).Add(time.Duration(pick(h, []int{-h.writes - 2, 1}))*period))
	if _, err := h.cell.CreateSnapshots(h.Context(), snapshot); err != nil || !archived {
		h.allow(err, errs.AlreadyExists)
		return
	}
	if h.key != "" {
		h.wantError(second(h.newStore().Create(h.Context(), h.cell, snapshot, archive.CreateOptions{Full: true})), errs.Unauthenticated, "--encryption-key")
	}
	_, err := h.store.Create(h.Context(), h.cell, snapshot, archive.CreateOptions{})
	if h.allow(err, errs.AlreadyExists); err == nil {
		h.manual = append(h.manual, snapshot)
	}
}

func contentOf(text string) (c content) {
	_, _ = fmt.Sscan(text, &c.volume, &c.version) // other text stays zero, and so differs from every volume
	return c
}

// check compares the store with what it held after the last step.
func (h *history) check() {
	h.Helper()
	now, fresh := map[string]content{}, map[int]int{}
	for _, a := range h.list("default/") {
		c, old := h.known[a.Name]
		if !old {
			c = contentOf(string(h.exported(a.Name)))
			if !slices.Contains(h.manual, a.Name) {
				fresh[c.volume] = 1 // a policy takes one snapshot in a period, however many it archives under a new name
			}
		}
		if now[a.Name] = c; (a.Key == "") != (h.key == "") {
			h.Fatalf("%s has the key %q", a.Name, a.Key)
		}
	}
	events := h.removalEvents()
	for _, name := range slices.Sorted(maps.Keys(h.known)) {
		_, stays := now[name]
		switch volume := h.known[name].volume; {
		case stays && slices.Contains(h.named, name):
			h.Fatalf("the preview named %s, which is still there", name)
		case stays:
		case !slices.Contains(events, name):
			h.Fatalf("no event names %s", name)
		case slices.Contains(h.manual, name):
			h.Fatalf("%s is gone, although no policy made it", name)
		case slices.Contains(h.named, name):
		case fresh[volume] == 0:
			h.Fatalf("%s is gone, although no preview named it and no newer archive has taken its place", name)
		default:
			fresh[volume]--
		}
	}
	h.known, h.named = now, nil
}

func (h *history) checkRecovery() {
	h.must(h.cell.Close())
	for _, m := range h.servers.Metas {
		h.must(m.Stop())
	}
	newest := map[int]int{}
	for _, name := range h.archives("default/") {
		c := contentOf(string(h.exported(name)))
		newest[c.volume] = max(newest[c.volume], c.version)
	}
	restored := h.recover("default/", archive.RestoreOptions{SkipRemoved: true})
	want := map[string]string{}
	for name, volume := range h.live {
		if volume != 0 && newest[volume] != 0 {
			want[name] = fmt.Sprint(volume, newest[volume])
		}
	}
	if !maps.Equal(restored, want) {
		h.Errorf("restored %v, want %v, from:\n%s", restored, want, strings.Join(h.archives(""), "\n"))
	}
}
