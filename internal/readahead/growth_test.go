package readahead

import (
	"testing"
	"time"

	"strake/internal/layout"
)

const (
	gibBlocks = 1024 * Chunk
	unlimited = layout.BlockCount(1 << 40)
)

// reader reads one MiB at a time, from hardware whose speed depends on how much is fetched ahead.
type reader struct {
	Detector
	// mibPerMillisecond returns that speed.
	mibPerMillisecond func(aheadMiB float64) float64
	room              layout.BlockCount
	cores             int
	scattered         bool
	now               time.Duration
	at, given         layout.BlockNumber
	// wideReads counts the reads with more than an ordinary window ahead of them.
	wideReads int
}

// saturatingAt returns a reader whose hardware gets faster up to a window.
func saturatingAt(mib float64) *reader {
	return &reader{cores: 1024, room: unlimited, mibPerMillisecond: func(ahead float64) float64 { return min(max(ahead, 8), mib) }}
}

func (r *reader) ahead() layout.BlockCount { return layout.BlockCount(max(r.given, r.at) - r.at) }

func (r *reader) read(blocks layout.BlockCount) {
	for range blocks / Chunk {
		request := Request{Range: layout.Range{Start: r.at, Count: Chunk}, Now: r.now, Cores: r.cores, Scattered: r.scattered, Room: r.room - min(r.room, r.ahead())}
		if f := r.Read(request, StartOf(layout.ClassTraining), 4, 1<<40); f.Count > 0 {
			r.given = f.End()
		}
		r.at = request.End()
		r.now += time.Duration(float64(time.Millisecond) / r.mibPerMillisecond(float64(r.ahead()/Chunk)))
		if r.ahead() > Most {
			r.wideReads++
		}
	}
}

func (r *reader) expectAhead(t *testing.T, when string, leastMiB, mostMiB layout.BlockCount) {
	t.Helper()
	if got := r.ahead() / Chunk; got < leastMiB || got > mostMiB {
		t.Errorf("%s: %d MiB are fetched ahead, want %d to %d", when, got, leastMiB, mostMiB)
	}
}

func TestAWindowGrowsOnlyWhileThatRaisesTheRate(t *testing.T) {
	for _, saturation := range []layout.BlockCount{64, 256} {
		r := saturatingAt(float64(saturation))
		r.read(3 * gibBlocks / 2)
		r.expectAhead(t, "after 1.5 GiB", saturation-4, saturation)
	}
}

func TestAScatteredStreamTriesNoWideWindow(t *testing.T) {
	r := saturatingAt(256)
	r.scattered = true
	r.read(2 * gibBlocks)
	if r.wideReads != 0 {
		t.Errorf("%d MiB of scattered blocks were read with a wide window", r.wideReads)
	}
	r.scattered = false
	r.read(2 * gibBlocks)
	r.expectAhead(t, "after 2 GiB in order", 252, 256)
}

func TestAWindowGrowsPastSizesThatGainNothing(t *testing.T) {
	r := &reader{cores: 1024, room: unlimited, mibPerMillisecond: func(ahead float64) float64 { return max(ahead, 128) }}
	r.read(6 * gibBlocks)
	r.expectAhead(t, "after 6 GiB", 252, 256)
}

func TestTrialsAreRareWhereAWideWindowIsSlower(t *testing.T) {
	r := &reader{cores: 1024, room: unlimited, mibPerMillisecond: func(ahead float64) float64 { return 30 - min(max(ahead, 8), 16) }}
	r.read(64 * gibBlocks)
	if r.wideReads > 64<<10/10 {
		t.Errorf("%d MiB of 64 GiB were read with a wide window", r.wideReads)
	}
}

func TestAWindowStaysWithinItsMemory(t *testing.T) {
	for _, room := range []layout.BlockCount{0, 50} {
		r := saturatingAt(256)
		r.room = room * Chunk
		r.read(8 * Chunk)
		for range 200 {
			r.read(5 * Chunk)
			r.expectAhead(t, "with little memory", 3, max(room, 8))
		}
	}
}

func TestASliceWastesAtMostASixteenth(t *testing.T) {
	r := saturatingAt(256)
	r.at = 1 << 30
	for mib := layout.BlockCount(16); mib <= 8<<10; mib += 16 {
		r.read(16 * Chunk)
		r.expectAhead(t, "in a slice", 3, max(8, mib/16))
	}
	r.expectAhead(t, "after 8 GiB", 128, 256)
}

func TestAWindowEndsWhereAnotherStreamBegan(t *testing.T) {
	r := saturatingAt(256)
	r.at = layout.BlockNumber(gibBlocks)
	r.read(16 * Chunk)
	r.at, r.given = 0, 0
	r.read(gibBlocks - 8*Chunk)
	r.expectAhead(t, "before the other stream", 8, 8)
}

func TestAWideWindowOutlastsRandomReadsButNotAPause(t *testing.T) {
	r := saturatingAt(256)
	r.read(gibBlocks)
	last := layout.Range{Start: r.given - 1, Count: 1}
	for i := range layout.BlockNumber(100) {
		r.Read(Request{Range: layout.Range{Start: (i + 1) << 30, Count: 1}, Now: r.now}, StartOf(layout.ClassTraining), 4, 1<<40)
	}
	if !r.Awaits(last, r.now) || r.Awaits(last, r.now+Idle) {
		t.Errorf("the window is awaited now: %v; after a pause: %v", r.Awaits(last, r.now), r.Awaits(last, r.now+Idle))
	}
	r.now += Idle
	r.read(Chunk)
	r.expectAhead(t, "after a pause", 1, 8)
}

func TestAStreamThatIsFastForItsCoresMakesNoTrial(t *testing.T) {
	r := saturatingAt(256)
	r.cores = 2
	r.read(gibBlocks)
	if r.wideReads > 0 {
		t.Errorf("two cores that read 8 GB/s tried a wide window for %d MiB", r.wideReads)
	}
}

func TestAStreamReturnsToAWindowThatOtherReadersMadeFail(t *testing.T) {
	r := saturatingAt(256)
	r.read(50 * Chunk)
	// As the first trial begins, a crowd arrives. A larger window still gets a larger share.
	r.mibPerMillisecond = func(ahead float64) float64 { return max(ahead, 8) / 20 }
	r.read(gibBlocks)
	r.expectAhead(t, "after 1 GiB", 252, 256)
}

func TestSlicesOfOneLengthWasteNoWideWindowAfterTheFirst(t *testing.T) {
	r := saturatingAt(256)
	for slice := range layout.BlockNumber(12) {
		r.at = (slice + 1) << 30
		r.read(3 * gibBlocks / 2)
		r.expectAhead(t, "within a slice", 32, 256)
		r.read(gibBlocks / 2)
		if slice > 0 {
			r.expectAhead(t, "at the end of a slice", 0, 8)
		}
	}
	r.read(16 * Chunk)
	r.expectAhead(t, "in a longer slice", 32, 256)
}
