package pagemerge

import (
	"bytes"
	"encoding/gob"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"strake/files"
)

func TestAMergeTakesOnlyTheMappingsChanges(t *testing.T) {
	const base = "........"
	for _, c := range []struct{ stored, cached, want string }{
		{"ff......", "......mm", "ff....mm"},
		{"ff......", "mm......", "mm......"},
		{"ff......", "m.......", ""}, // The mapping may have stored the second byte too.
	} {
		got := []byte(c.stored)
		_, ok := Merge(got, []byte(base), []byte(c.cached))
		if ok != (c.want != "") || ok && string(got) != c.want {
			t.Errorf("%+v: got %q and %v", c, got, ok)
		}
	}
}

func TestAPageHasTheOldestVersionSinceItWasRead(t *testing.T) {
	var tracker Tracker
	tracker.Track(files.BlockSize)
	tracker.Replaced(1, Extents{{0, 3, 1, 100}})
	tracker.Renewed(1, 2)
	tracker.Replaced(2, Extents{{0, 4, 1, 200}})
	want := Extents{{0, 1, 1, 100}, {1, 1, 1, 201}, {2, 1, 1, 102}, {3, 1, 1, 203}}
	if base, known := tracker.Base(0, 5*files.BlockSize); !known || !slices.Equal(base.Old, want) {
		t.Errorf("got %v and %v, want %v", base.Old, known, want)
	}
}

func TestAnExpiredPageStaysUnknownUntilItIsReadAgain(t *testing.T) {
	var before Tracker
	before.Track(files.BlockSize)
	before.Replaced(1, Extents{{0, 2, 1, 100}})
	before.Copied([]byte("append"), 2*files.BlockSize)
	before.Dropped(before.Mark(), true)
	before.Expire(time.Unix(0, 0))
	before.Expire(time.Unix(0, 0).Add(KeepDropped))
	next := Resume(before.Save())
	next.Renewed(1, 2)
	for block, want := range []bool{false, true, false, true} {
		if _, known := next.Base(uint64(block)*files.BlockSize, 1); known != want {
			t.Errorf("block %d is known: %v, want %v", block, known, want)
		}
	}
}

func TestOnlyPagesThatDifferNeedAMerge(t *testing.T) {
	const end = files.BlockSize - 2
	line := []byte("line")
	var k Tracker
	var mark uint64
	events := map[string]func(){
		"copied":   func() { k.Copied(line, end) },
		"landed":   func() { k.Wrote(line, end) },
		"partly":   func() { k.Wrote(line[:3], end) },
		"missed":   func() { k.MissedAppend(end) },
		"replaced": func() { k.Replaced(1, Extents{{0, 1, 1, 100}}) },
		"read":     func() { k.Renewed(0, 1) },
		"mark":     func() { mark = k.Mark() },
		"tail":     func() { k.TailDropped(mark, end) },
		"dropped":  func() { k.Dropped(mark, true) },
		"resumed":  func() { k = Resume(k.Save()) },
	}
	for history, want := range map[string]bool{
		"copied":                       true,
		"copied resumed":               true,
		"copied partly":                true,
		"copied missed mark tail":      true,
		"replaced copied landed":       true,
		"missed copied landed":         true,
		"mark missed tail":             true,
		"missed mark tail read missed": true,
		"copied landed":                false,
		"copied landed resumed":        false,
		"missed mark tail":             false,
		"replaced mark landed dropped": false,
	} {
		k = Tracker{}
		k.Track(files.BlockSize)
		var got bool
		for event := range strings.FieldsSeq(history) {
			events[event]()
			got = k.NeedsMerge()
		}
		if got != want {
			t.Errorf("%s: got %v, want %v", history, got, want)
		}
	}
}

func TestTheRecordsOfRelease040AreRead(t *testing.T) {
	type extent struct {
		Block, Count, Volume, Address uint64
		Dirty                         bool
	}
	type layer struct {
		Number, Version uint64
		Extents         []extent
	}
	type patch struct {
		Block, Number uint64
		At            int
		Data          []byte
		Doubtful      bool
	}
	released := struct {
		Layers  []layer
		Patches []patch
	}{[]layer{{1, 2, []extent{{3, 4, 5, 6, false}}}}, []patch{{7, 8, 9, []byte{10}, true}}}
	want := Saved{Layers: []Layer{{1, 2, Extents{{3, 4, 5, 6}}}}, Patches: []Patch{{7, 8, 9, []byte{10}, true, false}}}
	var encoded bytes.Buffer
	var got Saved
	err := errors.Join(gob.NewEncoder(&encoded).Encode(released), gob.NewDecoder(&encoded).Decode(&got))
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v: %v", got, want, err)
	}
}
