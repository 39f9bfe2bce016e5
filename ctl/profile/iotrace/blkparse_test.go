package iotrace

import (
	"strings"
	"testing"
	"time"
)

// blockEvents has the tail of a request from before the trace, two merged reads, a split write
// whose parts complete in reverse, a flush, a command for the drive, a failed read and an open one.
const blockEvents = `
  8,0    0        1     0.000000000     0  C   R 900 + 8 [0]
  8,0    0        2     0.000010000   100  A   R 0 + 8 <- (8,1) 0
  8,0    0        3     0.000010000   100  Q   R 0 + 8 [my app]
  8,0    0        4     0.000020000   100  Q  RA 8 + 8 [my app]
  8,0    0        5     0.000021000   100  M  RA 8 + 8 [my app]
  8,0    0        6     0.000022000   100 UT   N [my app] 1
  8,0    0        7     0.000030000   100  D   R 0 + 16 [my app]
  8,0    0        8     0.000040000   100  Q  WS 64 + 32 [my app]
  8,0    0        9     0.000041000   100  X  WS 64 / 80 [my app]
  8,0    0        0     0.000042000     0  m   N cfq100 insert_request
  8,0    0       10     0.000110000     0  C   R 0 + 16 (      80) [0]
  8,0    0       11     0.000120000     0  C  WS 80 + 16 [0]
  8,0    0       12     0.000140000     0  C  WS 64 + 16 [0]
  8,0    0       13     0.000200000   100  Q FWS [my app]
  8,0    0       14     0.000210000   100  D  FN [kworker/0:1H]
  8,0    0       15     0.000240000     0  C  FN 0 [0]
  8,0    0       16     0.000250000     0  C  WS 0 [0]
  8,0    0       17     0.000260000   100  D   R 36 (12 00 00 00 24 00 ..) [smartd]
  8,0    0       18     0.000270000     0  C   R (12 00 00 00 24 00 ..) [0]
  8,0    0       19     0.000300000   100  Q   R 512 + 8 [my app]
  8,0    0       20     0.000310000     0  C   R 512 + 8 [65531]
  8,16   0       21     0.000400000   100  Q  DS 0 + 2048 [fstrim]
`

func TestCompletionsFindMergedAndSplitRequests(t *testing.T) {
	info := wantRecords(t, "events", blockEvents, []Record{
		{0, 100 * us, 0, 4096, 0, OpRead}, {10 * us, 90 * us, 4096, 4096, 0, OpRead}, {30 * us, 100 * us, 32768, 16384, 0, OpWrite},
		{190 * us, 50 * us, 0, 0, 0, OpFlush}, {390 * us, NoLatency, 0, 1 << 20, 1, OpDiscard},
	})
	if info.Failed != 1 || info.Format != "blkparse" {
		t.Errorf("%+v", info)
	}
}

// The file is the output of blkparse -s -t for a generated stream of binary events. Its summary
// counts 9 reads of 2,080 KiB in all, and 6 writes of 1,088 KiB, among them a flush and a discard.
func TestTheOutputOfBlkparseAgreesWithItsSummary(t *testing.T) {
	text := testdata(t, "blkparse.txt")
	records, info, err := readAll(strings.ReplaceAll(text, "\n", "\r\n"))
	var requests, bytes [OpDiscard + 1]int64
	for _, r := range records {
		requests[r.Op]++
		if bytes[r.Op] += r.Length; r.Latency == NoLatency {
			t.Errorf("%+v has no completion", r)
		}
	}
	if err != nil || len(info.Warnings) > 0 || requests != [...]int64{9, 4, 1, 1} || bytes != [...]int64{2080 << 10, 64 << 10, 0, 1024 << 10} {
		t.Errorf("requests %v, bytes %v, %+v, %v", requests, bytes, info, err)
	}
}

func TestATraceWithoutQueueEventsStartsAtIssue(t *testing.T) {
	const issue, complete = "8,0 0 1 0.5 1 D W 8 + 8 [a]\n", "8,0 0 2 0.75 0 C W 8 + 8 [0]\n"
	for text, latency := range map[string]time.Duration{issue + complete: 250 * time.Millisecond, issue: NoLatency, complete: NoLatency} {
		if info := wantRecords(t, text, text, []Record{{0, latency, 4096, 4096, 0, OpWrite}}); !strings.Contains(strings.Join(info.Warnings, ""), "no Q") {
			t.Errorf("%q: warnings %q", text, info.Warnings)
		}
	}
}

func TestJoinedCapturesFollowEachOther(t *testing.T) {
	const ms = time.Millisecond
	read := func(start, latency time.Duration) Record { return Record{start, latency, 0, 4096, 0, OpRead} }
	const queue, complete = " 1 Q R 0 + 8 [a]\n", " 0 C R 0 + 8 [0]\n"
	for _, c := range []struct {
		name, text string
		want       []Record
		warnings   int
	}{
		{"whole", strings.Repeat("8,0 0 1 0.0"+queue+"8,0 0 2 0.002"+complete, 2), []Record{read(0, 2*ms), read(2*ms, 2*ms)}, 1},
		{"without their first events", "8,0 0 2 0.001" + queue + "8,0 0 9 5.001" + queue + "8,0 0 2 0.001" + complete + "8,0 0 3 0.002" + queue,
			[]Record{read(0, NoLatency), read(5000*ms, NoLatency), read(5002*ms, NoLatency)}, 1},
		{"one, slightly out of order", "8,0 0 1 0.009" + queue + "8,0 1 1 0.001" + queue, []Record{read(0, NoLatency), read(8*ms, NoLatency)}, 0},
	} {
		if info := wantRecords(t, c.name, c.text, c.want); len(info.Warnings) != c.warnings {
			t.Errorf("%s: warnings %q", c.name, info.Warnings)
		}
	}
}

func TestRequestsThatNeverCompleteAreGivenUp(t *testing.T) {
	var p pairing
	released := 0
	for i := range 2 * maxHeld {
		p.handle('Q', event{offset: int64(i%3) * 4096, length: 4096})
		p.release(func(Record, bool) error { released++; return nil }, false)
	}
	parts := 0
	for _, list := range p.waiting {
		parts += len(list)
	}
	if released != maxHeld || parts != maxHeld {
		t.Errorf("%d released and %d waiting, want %d of each", released, parts, maxHeld)
	}
}
