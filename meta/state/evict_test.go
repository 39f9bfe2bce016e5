package state

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math/rand"
	"testing"

	"strake/internal/errs"
	"strake/internal/layout"
)

// tiering draws the next step of an eviction or a restore. All tags get the same digest.
func (g *commander) tiering(v *View) Command {
	g.id++
	volumes, _ := v.Volumes("", "", 0)
	vol, digest := volumes[g.rnd.Intn(len(volumes))], make([]byte, DigestBytes)
	list, _ := v.Snapshots(vol.FamilyID(), 0, 0)
	if len(list) == 0 {
		return CreateSnapshots{ID: g.id, Items: []SnapshotItem{{Volume: VolumeRef{ID: vol.ID}, Name: "s0", Epoch: vol.Epoch, Seq: vol.LastSeq}}, Tag: true}
	}
	switch f := list[g.rnd.Intn(len(list))]; {
	case f.Kind == TagSnapshot && f.Digest == nil:
		return MarkTagReady{Snapshot: f.ID, Digest: digest, DigestV2: digest}
	case layout.IsScratchVolume(vol.Name):
		adopt := AdoptSnapshot{Snapshot: f.ID, Volume: fmt.Sprint("v", g.rnd.Intn(6)), Name: fmt.Sprint("s", g.rnd.Intn(2)), Stage: g.rnd.Intn(3) > 0}
		if vol.Origin != 0 {
			adopt.Name, adopt.Stage, adopt.Digest = fmt.Sprint("s", g.rnd.Intn(8)), false, hex.EncodeToString(digest)
		}
		return adopt
	case g.rnd.Intn(6) == 0:
		return CloneVolume{ID: g.id, Volume: VolumeRef{ID: vol.ID}, Snapshot: f.Name, Name: layout.ScratchPrefix + "y"}
	case g.rnd.Intn(3) == 0:
		return CreateVolume{ID: g.id, Name: layout.ScratchPrefix + "x", SizeBytes: 1 << 20}
	case g.rnd.Intn(4) == 0:
		return CancelEviction{Tag: f.ID, Epoch: f.EvictionEpoch}
	default:
		return EvictTag{Tag: f.ID, Epoch: f.EvictionEpoch, Archive: Eviction{URL: "s3://bucket/", Digest: digest}}
	}
}

func TestEvictionAndAdoptionKeepTheInvariants(t *testing.T) {
	done := map[string]int{}
	for seed := range int64(12) {
		s, g := New(), &commander{rnd: rand.New(rand.NewSource(seed))}
		for index := uint64(1); index <= length; index++ {
			cmd := g.next(s.View())
			if volumes, _ := s.View().Volumes("", "", 1); len(volumes) > 0 && g.rnd.Intn(3) == 0 {
				cmd = g.tiering(s.View())
			}
			r := s.Apply(index, cmd)
			if err := s.View().Check(); err != nil || errs.KindOf(r.Err) == errs.Internal {
				t.Fatalf("seed %d index %d %T%+v: %v, %v", seed, index, cmd, cmd, err, r.Err)
			}
			if adopt, _ := cmd.(AdoptSnapshot); r.Err == nil && !r.Repeat {
				done[fmt.Sprint(cmd.Type(), adopt.Stage)]++
				if adopt.Digest != "" {
					done["adopt a clone"]++
				}
			}
		}
		written := snapshotBytes(t, s)
		if restored, err := Restore(bytes.NewReader(written)); err != nil || !bytes.Equal(snapshotBytes(t, restored), written) {
			t.Fatalf("seed %d: the state does not survive a snapshot: %v", seed, err)
		}
	}
	for _, step := range []string{"adopt a clone", fmt.Sprint(TypeEvictTag, false), fmt.Sprint(TypeCancelEviction, false), fmt.Sprint(TypeAdoptSnapshot, false), fmt.Sprint(TypeAdoptSnapshot, true)} {
		if done[step] == 0 {
			t.Errorf("no history has the step %q", step)
		}
	}
}
