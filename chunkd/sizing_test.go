package chunkd

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"strake/chunkd/store"
	"strake/internal/errs"
)

const (
	gib = 1 << 30
	tb  = 1_000_000_000_000
)

func TestCachesFollowTheDriveWithinTheMemory(t *testing.T) {
	p, err := divideMemory(memorySettings{Memory: 128 * gib}, 0, []int64{15 * tb, 1 * gib})
	if err != nil {
		t.Fatal(err)
	}
	large, small := p.Devices[0], p.Devices[1]
	if large.ChecksumCache != 16*gib || large.IndexCache < 512*mib || large.OpenFiles < 2*15*tb/(64*mib) {
		t.Errorf("the large drive gets %+v", large)
	}
	if small.ChecksumCache != minCache || small.IndexCache != minCache {
		t.Errorf("the small drive gets %+v", small)
	}
	if p.ReadCache < p.Memory/2 {
		t.Errorf("%d bytes are left for the read cache", p.ReadCache)
	}
}

func TestThePartsNeverExceedTheMemory(t *testing.T) {
	for _, drives := range []int{1, 8, 64} {
		for _, s := range []memorySettings{{}, {Memory: 32 * gib}, {ReadCache: 100 * gib}, {Memory: 32 * gib, ReadCache: -1, IndexCache: 64 * mib}} {
			p, err := divideMemory(s, gib, slices.Repeat([]int64{15 * tb}, drives))
			if err != nil {
				t.Fatalf("%d drives, %+v: %v", drives, s, err)
			}
			sum := p.ReadCache + heapFactor*p.Payloads
			for _, d := range p.Devices {
				sum += d.ChecksumCache + heapFactor*(d.IndexCache+store.BufferBytes)
			}
			if sum > p.Memory || s.Memory > 0 && p.Memory != s.Memory || s.ReadCache != 0 && p.ReadCache != max(s.ReadCache, 0) {
				t.Errorf("%d drives, %+v: the parts take %d of %d, the read cache %d", drives, s, sum, p.Memory, p.ReadCache)
			}
		}
	}
}

func TestTheManualGivesTheLeastMemory(t *testing.T) {
	manual, err := os.ReadFile("../docs/reference/configuration.md")
	if err != nil {
		t.Fatal(err)
	}
	for devices, name := range map[int]string{1: "1 device", 2: "2 devices"} {
		_, err := divideMemory(memorySettings{Memory: mib}, 0, make([]int64, devices))
		need := regexp.MustCompile(`for ` + name + ` need (\d+ MiB)`).FindStringSubmatch(fmt.Sprint(err))
		if need == nil || !strings.Contains(string(manual), need[1]+" for "+name) {
			t.Errorf("the manual does not agree with %q", err)
		}
	}
}

func TestTheMemoryThatARefusalNamesIsEnough(t *testing.T) {
	drives := []int64{tb, tb, tb}
	_, err := divideMemory(memorySettings{Memory: mib}, 0, drives)
	var need int64
	if _, scanErr := fmt.Sscanf(fmt.Sprint(err), "divide memory: the buffers and caches for 3 devices need %d MiB", &need); scanErr != nil {
		t.Fatal(err)
	}
	if _, err := divideMemory(memorySettings{Memory: need * mib}, 0, drives); err != nil {
		t.Errorf("with the %d MiB that it asked for: %v", need, err)
	}
}

func TestTooLittleMemoryIsRefused(t *testing.T) {
	for _, s := range []memorySettings{{Memory: 100 * mib}, {Memory: gib, ReadCache: gib}, {Memory: gib, ChecksumCache: gib}} {
		if _, err := divideMemory(s, 0, []int64{tb}); !errors.Is(err, errs.InvalidArgument) {
			t.Errorf("%+v: got %v, want an invalid argument", s, err)
		}
	}
}

func text(s string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(s)} }

func TestUsableMemoryFollowsTheMachineAndTheControlGroup(t *testing.T) {
	root := fstest.MapFS{
		"proc/meminfo":                 text("MemTotal:       67108864 kB\nMemFree: 1 kB\n"),
		"proc/self/cgroup":             text("0::/a/b\n"),
		"sys/fs/cgroup/a/b/memory.max": text("max\n"),
	}
	if got := usableMemory(root); got != 8*gib {
		t.Errorf("without a limit: %d, want an eighth of 64 GiB", got)
	}
	root["sys/fs/cgroup/a/memory.max"] = text("4294967296\n")
	if got := usableMemory(root); got != 2*gib {
		t.Errorf("with a parent's limit: %d, want half of 4 GiB", got)
	}
	if got := availableMemory(root); got != 4*gib {
		t.Errorf("%d are available, want the limit of 4 GiB", got)
	}
}

func TestQueueDepthFollowsTheDrive(t *testing.T) {
	for requests, want := range map[int]int{256: 256, 1023: maxDepth, 0: minDepth} {
		if got := queueDepth(requests); got != want {
			t.Errorf("a disk with %d requests: depth %d, want %d", requests, got, want)
		}
	}
}

func TestDefaultsYieldToSettings(t *testing.T) {
	drives := []int64{1920 * tb / 1000}
	for _, s := range []memorySettings{
		{Memory: 32 * gib, ReadCache: 26 * gib},
		{Memory: 32 * gib, ReadCache: 32*gib - 200*mib},
		{Memory: 32 * gib, ChecksumCache: 32*gib - 300*mib},
		{Memory: 32 * gib, IndexCache: 15 * gib},
		{Memory: 32 * gib, Payloads: 15 * gib},
	} {
		p, err := divideMemory(s, 0, drives)
		if err != nil {
			t.Errorf("%+v: %v", s, err)
			continue
		}
		d := p.Devices[0]
		got := memorySettings{p.Memory, p.Payloads, p.ReadCache, d.ChecksumCache, d.IndexCache}
		want := memorySettings{s.Memory, cmp.Or(s.Payloads, got.Payloads), cmp.Or(s.ReadCache, got.ReadCache),
			cmp.Or(s.ChecksumCache, got.ChecksumCache), cmp.Or(s.IndexCache, got.IndexCache)}
		files := int64(d.OpenFiles-store.MostFiles) / fileDescriptors
		unused := p.Memory - p.ReadCache - d.ChecksumCache - heapFactor*(p.Payloads+d.IndexCache+files*fileBytes+store.BufferBytes)
		if got != want || unused < 0 || unused > mib {
			t.Errorf("%+v: the plan is %+v, and leaves %d bytes unused", s, p, unused)
		}
	}
}
