package follow

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"strake/client/archive/internal/format"
	"strake/client/archive/internal/versions"
)

// model is a source with its store, and a replica. Each version's digest is its ID.
type model struct {
	*testing.T
	random    *rand.Rand
	ids       uint64
	tags      map[string]versions.Tag
	archives  []versions.Archive
	replica   Replica
	canRename bool
}

func (m *model) changeSource() {
	name := []string{"a", "b", "a.1", "a.2", "a.replaced"}[m.random.IntN(5)]
	switch tag, exists := m.tags[name]; m.random.IntN(5) {
	case 0:
		delete(m.tags, name)
	case 1:
		if exists {
			tag.Evicted = !tag.Evicted
			m.tags[name] = tag
		}
	case 2: // An administrator removes the archives of withdrawn versions.
		m.archives = slices.DeleteFunc(m.archives, func(a versions.Archive) bool { return a.Source == name && a.Origin.Snapshot != tag.ID })
	default:
		m.ids++
		stored, taken := name, map[string]bool{}
		for _, a := range m.archives {
			taken[a.Stored] = true
		}
		if taken[name] {
			stored = versions.Free(name, fmt.Sprint(m.ids), taken)
		}
		m.tags[name] = versions.Tag{ID: m.ids, Name: name}
		m.archives = append(m.archives, versions.Archive{Dir: "d", Stored: stored, Source: name, Kind: format.KindTag, Digest: fmt.Sprint(m.ids),
			Origin: format.Origin{Cell: "c", Volume: 1, Snapshot: m.ids}})
	}
}

func (m *model) find(name string) *Snapshot {
	if i := slices.IndexFunc(m.replica.Snapshots, func(s Snapshot) bool { return s.Name == name }); i >= 0 {
		return &m.replica.Snapshots[i]
	}
	return nil
}

// job carries out a plan, and stops after so many actions. It returns the plan, and the number of all its actions.
func (m *model) job(limit int) (Plan, int) {
	r := &m.replica
	catalog := versions.Catalog{Cell: "c", Volume: versions.Volume{IDs: []uint64{1}, Highest: m.ids, Tags: slices.Collect(maps.Values(m.tags))}}
	_, list := NewStore([]string{"d"}, m.archives, nil, catalog).SourceOf(*r)
	plan, count := PlanVolume(*r, list, m.canRename), 0
	act := func(action func()) {
		count++
		if count <= limit {
			action()
		}
	}
	for _, s := range plan.Drops {
		act(func() { m.drop(s) })
	}
	for _, rename := range plan.Renames {
		act(func() { m.rename(rename) })
	}
	for _, c := range plan.Copies {
		act(func() { m.copy(c) })
	}
	for _, e := range Evictions(*r, list, false) {
		if tag := m.tags[e.To.Source]; !tag.Evicted || fmt.Sprint(tag.ID) != e.Tag.Digest {
			m.Fatalf("F4: it evicts %+v", e)
		}
		act(func() { m.find(e.Tag.Name).Evicted = true })
	}
	if !slices.IsSortedFunc(plan.Copies, func(a, b Copy) int { return cmp.Compare(b.Rank(), a.Rank()) }) {
		m.Fatalf("F2: it copies in the order %+v", plan.Copies)
	}
	return plan, count
}

func (m *model) drop(s Snapshot) {
	if !s.Evicted {
		m.Fatalf("F4: it drops %+v", s)
	}
	m.replica.Snapshots = slices.DeleteFunc(m.replica.Snapshots, func(other Snapshot) bool { return other == s })
}

func (m *model) rename(r Rename) {
	if m.find(r.To) != nil || !m.canRename {
		m.Fatalf("the cell would refuse %+v", r)
	}
	s := &m.replica.Snapshots[slices.IndexFunc(m.replica.Snapshots, func(s Snapshot) bool { return s.ID == r.Snapshot })]
	if m.replica.Newest.Snapshot == s.Name {
		m.replica.Newest.Snapshot = r.To
	}
	s.Name = r.To
}

func (m *model) copy(c Copy) {
	if tag := m.tags[c.Source]; m.find(c.As) != nil || tag.ID != c.Origin.Snapshot || tag.Evicted {
		m.Fatalf("F2: it copies %+v to %+v", c, m.replica)
	}
	r := &m.replica
	r.Exists, r.Snapshots = true, append(r.Snapshots, Snapshot{ID: m.random.Uint64(), Name: c.As, IsTag: true, Digest: c.Digest})
	if r.Newest.Precedes(c.Version) {
		r.Newest = Step{Snapshot: c.As, Dir: "d", Stored: c.Stored, Cell: "c", Rank: c.Rank()}
	}
}

// check runs a whole job, after which the next must have nothing to do.
func (m *model) check() {
	m.job(math.MaxInt)
	plan, actions := m.job(0)
	if actions > 0 {
		m.Fatalf("%+v is still to do for %+v", plan, m.replica)
	}
	for name, tag := range m.tags {
		s := m.find(name)
		isRight := s == nil && tag.Evicted || s != nil && s.Digest == fmt.Sprint(tag.ID) && (s.Evicted == tag.Evicted || name == m.replica.Newest.Snapshot)
		isReported := slices.ContainsFunc(plan.Misnamed, func(v versions.Version) bool { return v.Name == name })
		if !isRight && (m.canRename || !isReported) {
			m.Fatalf("F3: the source has %+v, and the replica is %+v", tag, m.replica)
		}
	}
}

// Half of the histories begin in a cell that is not finalized.
func TestInterruptedJobsEndWithTheNamesOfTheSource(t *testing.T) {
	for seed := range uint64(400) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := &model{T: t, random: rand.New(rand.NewPCG(seed, 0)), tags: map[string]versions.Tag{}, replica: Replica{Name: "d"}}
			for step := range 40 {
				m.canRename = seed%2 == 0 || step > 20
				m.changeSource()
				m.job(m.random.IntN(3))
				if m.random.IntN(3) == 0 {
					m.check()
				}
			}
		})
	}
}

func TestAnOlderCheckpointNeverOvertakesOneThatAnEarlierReleaseSaved(t *testing.T) {
	var list []versions.Version
	for id := range uint64(2) {
		origin := format.Origin{Cell: "c", Snapshot: id + 1}
		list = append(list, versions.Version{Archive: versions.Archive{Kind: format.KindCheckpoint, Step: int64(id + 1), Origin: origin}})
	}
	for last, want := range map[Checkpoint][2]int{{Step: 2, Source: 2}: {0, 1}, {Step: 2}: {1, 1}, {Step: 2, Hold: HeldByUser}: {0, 0}} {
		p := PlanRun(Run{Newest: Step{Snapshot: "step-2", Cell: "c", Rank: 2}, Checkpoints: []Checkpoint{last}}, list, 2)
		if got := [2]int{len(p.Latest), len(p.Older)}; got != want {
			t.Errorf("after %+v it copies %v latest and older checkpoints, want %v", last, got, want)
		}
	}
}
