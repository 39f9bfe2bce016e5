package janitor

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"strake/chunkd/store"
	"strake/proto/frame"
)

// empty is a store without shards that tells when they are listed.
type empty struct {
	Store
	listed func()
}

func (empty) CheckFile(frame.ShardRef) error { return nil }
func (empty) CheckDirectory()                {}
func (empty) MoveLog()                       {}
func (e empty) Each(func(store.Stat) bool)   { e.listed() }
func (empty) Err() error                     { return nil }

func TestADiskThatHangsHoldsNoOthersSweepUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hung, sound atomic.Int32
		answers := make(chan struct{})
		j := New(Config{Meta: &listener{}, ScrubCycle: -1, SweepEvery: time.Hour, Devices: []Device{
			{ID: 1, Store: empty{listed: func() { hung.Add(1); <-answers }}},
			{ID: 2, Store: empty{listed: func() { sound.Add(1) }}},
		}})
		defer j.Close()
		defer close(answers)
		time.Sleep(150 * time.Minute)
		if hung.Load() != 1 || sound.Load() != 3*2 { // a sweep lists twice
			t.Errorf("%d listings of the disk that hangs and %d of the other, want 1 and 6", hung.Load(), sound.Load())
		}
	})
}
