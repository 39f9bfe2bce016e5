package archive_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"strake/client"
	"strake/client/archive"
	"strake/client/checkpoint"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

const (
	labRun = "lab/run"
	// keptSteps is how many checkpoints the standbys keep.
	keptSteps = 2
)

var tagNames = []string{"v1", "v2", "v1.2", strings.Repeat("v", layout.MaxName)}

// versionHistory tags, evicts, stages, holds, removes and renames at random, and saves checkpoints. It checks that
//
//   - each tag on flash has the same data in the source, in a standby and in every kind of restore;
//   - a run resumes from the same checkpoint everywhere, and its held ones arrive;
//   - every version that a tag has had stays in the store, and a removal costs the standby no copy;
//   - an evicted tag leaves the standby's flash, and a new standby takes neither evicted nor removed ones;
//   - all of that holds after a promotion, and after the way back.
type versionHistory struct {
	*sites
	random *rand.Rand
	key    string

	volume   string
	tags     map[string]*modelTag
	saves    []modelSave     // the most recent is last
	count    int             // of the changes
	archived []string        // every text that a tag has had since the store was new
	copied   map[string]bool // the texts that the standby must still have on flash
}

type modelTag struct {
	text          string
	evicted, held bool
}

type modelSave struct {
	step int64
	seed byte
	held bool
}

func startVersions(h *history, random *rand.Rand) *versionHistory {
	v := &versionHistory{random: random, key: h.key, volume: "lab/d", tags: map[string]*modelTag{}}
	v.connect(h.world, h.neighbor(), "p/")
	v.retag("v1")
	v.saveAs(1)
	return v
}

// connect has a source archive to a prefix, and a standby follow that.
func (v *versionHistory) connect(source, standby *world, dir string) {
	url := "s3://bucket/" + dir
	v.sites = &sites{world: source, second: standby,
		settings: &pb.Standby{Pattern: "lab/*", Url: url, CredentialsFile: "/keys", KeyFile: v.key, EveryNs: int64(checkEvery), Keep: keptSteps}}
	v.store, v.copied = archive.NewStore(&process{bucket: v.bucket}, dir), map[string]bool{}
	if v.key != "" {
		v.must(second(v.store.UseKeyFile(v.key)))
	}
	v.must(v.cell.SetPolicy(v.Context(), client.Policy{Volume: "lab/*", Tags: true, Checkpoints: true, URL: url, CredentialsFile: "/keys", KeyFile: v.key}))
	v.follow()
}

func (v *versionHistory) change() {
	name := tagNames[v.random.IntN(len(tagNames))]
	actions := []string{"tag", "tag", "tag", "remove", "evict", "evict", "hold", "rename"}
	action, tag, full := actions[v.random.IntN(len(actions))], v.tags[name], v.volume+"@"+name
	v.Log("versions:", action, full, tag)
	switch {
	case tag != nil && tag.held:
		v.must(second(v.cell.ReleaseTag(v.Context(), full, "job")))
		tag.held = false
	case tag == nil || action == "tag":
		v.retag(name)
	case action == "remove":
		v.must(v.cell.RemoveSnapshot(v.Context(), full))
		delete(v.tags, name)
	case tag.evicted:
		v.must(second(archive.Stage(v.Context(), v.cell, full, archive.StageOptions{Wait: true})))
		tag.evicted = false
	case action == "evict":
		tag.evicted = v.unlessBusy(v.evict(full))
		v.copied[tag.text] = !tag.evicted
	case action == "hold":
		v.must(second(v.cell.HoldTag(v.Context(), full, "job")))
		tag.held = true
	default:
		other := map[string]string{"lab/d": "lab/e", "lab/e": "lab/d"}[v.volume]
		if v.unlessBusy(second(v.cell.RenameVolume(v.Context(), v.volume, other))) {
			v.volume = other
		}
	}
	v.changeRun()
}

// unlessBusy reports whether a call has succeeded. Evicted tags prevent a rename, and a promotion's rollback an eviction.
func (v *versionHistory) unlessBusy(err error) bool {
	if !errors.Is(err, errs.Busy) {
		v.must(err)
	}
	return err == nil
}

func (v *versionHistory) retag(name string) {
	v.count++
	text := fmt.Sprint("version ", v.count)
	v.tagText(v.volume+"@"+name, text)
	v.tags[name] = &modelTag{text: text}
}

func (v *versionHistory) changeRun() {
	i := v.random.IntN(len(v.saves))
	save, action := &v.saves[i], v.random.IntN(8)
	v.Log("run:", action, v.saves, i)
	switch {
	case action == 0:
		v.saveAs(int64(v.count + 1))
	case action > 3:
	case save.held:
		v.must(checkpoint.Release(v.Context(), v.cell, labRun, save.step))
		save.held = false
	case action == 1:
		v.must(second(checkpoint.Hold(v.Context(), v.cell, labRun, save.step)))
		save.held = true
	case action == 2 && len(v.saves) > 1:
		v.must(second(checkpoint.RemoveWith(v.Context(), v.cell, labRun, save.step, checkpoint.RemoveOptions{Now: true})))
		v.saves = slices.Delete(v.saves, i, i+1)
	default:
		v.saveAs(save.step)
	}
}

func (v *versionHistory) saveAs(step int64) {
	v.count++
	v.saveStep(labRun, step, byte(v.count))
	v.saves = append(slices.DeleteFunc(v.saves, func(s modelSave) bool { return s.step == step }), modelSave{step: step, seed: byte(v.count)})
}

// differences compares a cell's tags and run with the source's. It needs only the held and the most recent checkpoints.
func (v *versionHistory) differences(w *world, recent int) error {
	got := w.tagTexts(v.volume)
	for name, tag := range v.tags {
		if got[name] != tag.text && !(tag.evicted && (got[name] == "" || got[name] == evicted)) {
			return fmt.Errorf("@%s should be %+v, and the tags are %q", name, *tag, got)
		}
	}
	saves := w.savesOf(labRun)
	for i, want := range v.saves {
		at := slices.IndexFunc(saves, func(s modelSave) bool { return s.step == want.step && s.seed == want.seed })
		if at < 0 && (want.held || i >= len(v.saves)-recent) || i == len(v.saves)-1 && at != len(saves)-1 {
			return fmt.Errorf("the run has %v, and the source's %v", saves, v.saves)
		}
	}
	return nil
}

func (v *versionHistory) standbyDifferences() error {
	r, got := v.replica(strings.TrimPrefix(v.volume, "lab/")), v.second.tagTexts(v.volume)
	for text, needed := range v.copied {
		if needed && !slices.Contains(slices.Collect(maps.Values(got)), text) {
			return fmt.Errorf("the standby has lost %q, and has %q: %v", text, got, r)
		}
	}
	for name, tag := range v.tags {
		if tag.evicted && got[name] == tag.text && name != r.GetNewest().GetSnapshot() {
			return fmt.Errorf("the evicted tag @%s is on flash: %v", name, r)
		}
	}
	for _, s := range v.second.savesOf(labRun) {
		if s.held != slices.Contains(v.saves, modelSave{s.step, s.seed, true}) {
			return fmt.Errorf("the standby has %+v, and the source %+v", s, v.saves)
		}
	}
	if problem := r.GetProblem() + v.replica("run").GetProblem(); problem != "" {
		return errors.New(problem)
	}
	return v.differences(v.second, keptSteps)
}

func (v *versionHistory) check() {
	v.Helper()
	v.until(v.standbyDifferences)
	for name, tag := range v.tags {
		v.until(func() error { return v.checkExport(v.volume+"@"+name, tag.text) })
		v.copied[tag.text], v.archived = !tag.evicted, append(v.archived, tag.text)
	}
}

func (v *versionHistory) checkRestoreAll() {
	var listed []string
	for _, a := range v.list("lab/") {
		if a.Kind == "tag" {
			listed = append(listed, strings.TrimSpace(string(v.exported(a.Name))))
		}
	}
	fresh := v.neighbor()
	v.must(v.store.RestoreAll(v.Context(), fresh.cell, "lab/", archive.RestoreOptions{}, func(_ archive.Result, err error) { v.must(err) }))
	v.must(v.differences(fresh, len(v.saves)))
	restored := slices.Collect(maps.Values(fresh.tagTexts(v.volume)))
	if len(without(v.archived, listed))+len(without(v.archived, restored)) > 0 {
		v.Fatalf("the listing lacks %q, and the restore %q", without(v.archived, listed), without(v.archived, restored))
	}
	fresh.stop()
}

// moveAndComeBack promotes a new standby, works there, and returns to the first cell.
func (v *versionHistory) moveAndComeBack() {
	first := v.world
	v.retag("last")
	v.check()
	v.second.stop()
	v.connect(first, v.neighbor(), "p/")
	v.checkNewStandby()
	promoted := v.takeOver()

	v.must(first.cell.RemovePolicy(v.Context(), "lab/*"))
	first.removeTenantData(v.volume, labRun)
	v.connect(promoted, first, "q/")
	v.checkNewStandby()
	for range 6 {
		v.change()
		v.settle()
		v.check()
	}
	v.checkRestoreAll()
	v.takeOver()
}

func (v *versionHistory) checkNewStandby() {
	v.check()
	for name := range v.second.tagTexts(v.volume) {
		if tag := v.tags[name]; tag == nil || tag.evicted {
			v.Fatalf("a new standby has taken @%s, which is evicted or removed", name)
		}
	}
	if got, want := v.second.read(v.volume), v.read(v.volume); got != want {
		v.Fatalf("the replica has %q, and its source %q", got, want)
	}
}

// takeOver promotes the standby, and makes the model describe that cell.
func (v *versionHistory) takeOver() *world {
	v.must(second(v.standbys().PromoteStandby(v.Context(), &pb.StandbyPattern{Pattern: "lab/*"})))
	v.settle()
	v.must(v.differences(v.second, keptSteps))
	if got, want := v.second.read(v.volume), v.read(v.volume); got != want {
		v.Fatalf("the promoted volume has %q, and its source %q", got, want)
	}
	maps.DeleteFunc(v.tags, func(_ string, tag *modelTag) bool { return tag.evicted })
	for _, tag := range v.tags {
		tag.held = false
	}
	v.saves, v.archived = v.second.savesOf(labRun), nil
	return v.second
}

// removeTenantData releases all holds of a volume and a run, and removes both.
func (w *world) removeTenantData(volume, run string) {
	for name := range w.tagTexts(volume) {
		w.must(second(w.cell.ReleaseTag(w.Context(), volume+"@"+name, "job")))
	}
	for _, s := range w.savesOf(run) {
		w.must(checkpoint.Release(w.Context(), w.cell, run, s.step))
	}
	w.must(w.cell.RemoveVolume(w.Context(), volume, true))
	w.must(second(checkpoint.RemoveWith(w.Context(), w.cell, run, checkpoint.All, checkpoint.RemoveOptions{Now: true})))
}

// savesOf returns the checkpoints of a run that can be read now.
func (w *world) savesOf(run string) (saves []modelSave) {
	list, _ := checkpoint.List(w.Context(), w.cell, run)
	for _, info := range list {
		if c, err := checkpoint.OpenID(w.Context(), w.cell, info.ID); err == nil {
			seed := make([]byte, 1)
			w.must(errors.Join(c.ReadMetadata(w.Context(), seed), c.Close()))
			saves = append(saves, modelSave{info.Step, seed[0], info.Held})
		}
	}
	return saves
}
