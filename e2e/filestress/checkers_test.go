package filestress

import (
	"bytes"
	"maps"
	"os"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// played returns the history of a scene in which two processes on different nodes have worked one
// after the other in a local directory, and a path of that directory for each node.
func played(t *testing.T, name string) (s scene, h *history, dirs []string) {
	t.Cleanup(unpinFiles)
	index := slices.IndexFunc(scenes(), func(s scene) bool { return s.name == name })
	s, h = scenes()[index], &history{}
	dir := t.TempDir() + "/scene"
	if err := s.prepare(dir); err != nil {
		t.Fatal(err)
	}
	for i := range 2 {
		h.add(work(task{Worker: i, Node: i, Workers: 2, Nodes: 2, Dir: dir, Seed: 3, Scene: index}))
	}
	dirs = []string{dir, dir + "/."}
	if faults := append(h.Faults, s.check(h, dirs, excuses{})...); len(faults) > 0 {
		t.Fatalf("the intact history is refused: %v", faults)
	}
	return s, h, dirs
}

// corruption changes one result of a history at a time, and calls check while it is changed.
type corruption func(h *history, check func())

// replaced calls check while a variable has another value.
func replaced[T any](variable *T, value T, check func()) {
	old := *variable
	*variable = value
	check()
	*variable = old
}

func eachTail(corrupt func(data []byte) []byte) corruption {
	return func(h *history, check func()) {
		for i, tail := range h.Tails {
			if len(tail.Data) >= idBytes {
				replaced(&h.Tails[i].Data, corrupt(slices.Clone(tail.Data)), check)
			}
		}
	}
}

func flipLastByte(data []byte) []byte {
	data[len(data)-1] ^= 0x55
	return data
}

func dropLastByte(data []byte) []byte { return data[:len(data)-1] }

func unknownStamps(h *history, check func()) {
	for _, s := range h.Sessions {
		for _, a := range s.Accesses {
			if len(a.Seen) > 0 {
				replaced(&a.Seen[0][0], 0xbad<<32, check)
			}
		}
	}
}

func wrongSizes(h *history, check func()) {
	for _, s := range h.Sessions {
		for i, a := range s.Accesses {
			if a.Kind == fstatSize {
				replaced(&s.Accesses[i].Cell, a.Cell+1, check)
			}
		}
	}
}

func missingNames(h *history, check func()) {
	for i, c := range h.Names {
		if c.Op == findName && c.Errno == 0 {
			replaced(&h.Names[i].Errno, unix.ENOENT, check)
		}
	}
}

func oldCounts(h *history, check func()) {
	for i, v := range h.Visits {
		replaced(&h.Visits[i].Count, v.Count-1, check)
	}
}

func TestEachCorruptedResultIsFound(t *testing.T) {
	for name, test := range map[string]struct {
		scene   string
		corrupt corruption
	}{
		"a wrong byte in a cached read": {"log", eachTail(flipLastByte)},
		"zeros in a cached read":        {"log", eachTail(func(data []byte) []byte { return make([]byte, len(data)) })},
		"a cached read that ends early": {"log", eachTail(dropLastByte)},
		"bytes that were never written": {"all-writers", unknownStamps},
		"a wrong size":                  {"one-writer", wrongSizes},
		"a name that is not found":      {"all-writers", missingNames},
		"an old count":                  {"counters", oldCounts},
	} {
		t.Run(name, func(t *testing.T) {
			s, h, dirs := played(t, test.scene)
			tried, accepted := 0, 0
			test.corrupt(h, func() {
				tried++
				if len(s.check(h, dirs, excuses{})) == 0 {
					accepted++
				}
			})
			if tried == 0 || accepted > 0 {
				t.Errorf("%d of %d corrupted histories were accepted", accepted, tried)
			}
		})
	}
}

func TestACorruptedFinalFileIsFound(t *testing.T) {
	for name, file := range map[string]string{"log": logFile, "pages": pagesFile, "counters": flockCounter, "saves": "0-0"} {
		s, h, dirs := played(t, name)
		path := dirs[0] + "/" + file
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		content[0] ^= 0x55
		if err := os.WriteFile(path, content, 0o644); err != nil {
			t.Fatal(err)
		}
		if len(s.check(h, dirs, excuses{})) == 0 {
			t.Errorf("the scene %s accepts a wrong byte in %s", name, file)
		}
	}
}

// during returns a span in milliseconds.
func during(start, end int64) span {
	return span{start * int64(time.Millisecond), end * int64(time.Millisecond)}
}

// judged fails the test unless a check has needed exactly some excuses, or with nil has found a fault.
func judged(t *testing.T, name string, passed bool, got, want excuses) {
	t.Helper()
	if passed != (want != nil) || passed && !maps.Equal(got, want) {
		t.Errorf("%s: passed: %t, with the excuses %v; want %t, with %v", name, passed, got, want != nil, want)
	}
}

func TestAReadOfTheLogIsExcusedOnlyForTheListedEffects(t *testing.T) {
	const log = "aaaabbbbbbcccc" // The reader's kernel has missed b, and has put c in its place.
	records := []logRecord{
		{Node: 1, Length: 4, Time: during(0, 1), Published: 1},
		{Node: 1, Length: 6, offset: 4, KernelOffset: 4, Time: during(3, 4), Published: never},
		{Node: 0, Length: 4, offset: 10, KernelOffset: 4, Time: during(5, 6), Published: never},
	}
	for name, test := range map[string]struct {
		data   string
		opened int64
		direct bool
		want   excuses
	}{
		"the log":                       {log, 2, false, excuses{}},
		"the misplaced line":            {"aaaacccc", 2, false, excuses{misplacedLine: 1}},
		"zeros for the new line":        {"aaaa\x00\x00\x00\x00\x00\x00cccc", 2, false, excuses{zerosForLine: 1}},
		"misplaced in a direct read":    {"aaaacccc", 2, true, nil},
		"misplaced after a later open":  {"aaaacccc", 7, false, nil},
		"the line in yet another place": {"aaaabccccbcccc", 2, false, nil},
		"the line nowhere":              {"aaaa", 2, false, nil},
		"zeros for a closed line":       {"aaa\x00bbbbbbcccc", 2, false, nil},
		"more than the log":             {log + "\x00", 2, false, nil},
	} {
		tail := logTail{Opened: during(test.opened, 0).Start, Direct: test.direct, Time: during(8, 9), Data: []byte(test.data)}
		got := excuses{}
		judged(t, name, tail.check(records, []byte(log), got) == "", got, test.want)
	}
}

func TestALockIsExcusedOnlyForTheListedEffects(t *testing.T) {
	lock := lockRequest{Kind: flock, Mode: exclusive}
	granted := lockCall{Request: lock, Time: during(0, 1)}
	released := lockCall{Request: releaseAll(flock), Time: during(2, 3)}
	closed := lockCall{Request: releaseAll(flock), Time: during(2, 3), Closed: [lockedBytes]lockMode{exclusive}}
	refused := lockCall{Worker: 1, Node: 1, Request: lock, Time: during(300, 301), Refused: true}
	stall := func(until int64) lockCall {
		return lockCall{Worker: 2, Request: releaseAll(posixLock), Time: during(4, until)}
	}
	reader := lockCall{Request: lockRequest{Mode: shared}, Time: during(0, 1)}
	for name, test := range map[string]struct {
		calls []lockCall
		want  excuses
	}{
		"refused by a holder":           {[]lockCall{granted, refused, stall(2000)}, excuses{}},
		"two holders in a stall":        {[]lockCall{granted, {Worker: 1, Node: 1, Request: lock, Time: during(5, 6)}, stall(2000)}, nil},
		"refused after an unlock":       {[]lockCall{granted, released, refused, stall(290)}, nil},
		"refused after a close":         {[]lockCall{granted, closed, refused}, nil},
		"refused after a stalled close": {[]lockCall{granted, closed, refused, stall(290)}, excuses{afterSlowClose: 1}},
		"refused beside a paused node":  {[]lockCall{granted, released, refused, stall(2000)}, excuses{unresponsivePeer: 1}},
		"refused behind a waiter": {[]lockCall{
			reader,
			{Worker: 1, Request: lockRequest{Mode: exclusive, Waits: true}, Time: during(2, 9)},
			{Worker: 2, Request: reader.Request, Time: during(3, 4), Refused: true},
			{Request: releaseAll(flock), Time: during(5, 6)},
		}, excuses{behindWaiter: 1}},
	} {
		got := excuses{}
		judged(t, name, len(checkLocks(&history{Locks: test.calls}, nil, got)) == 0, got, test.want)
	}
}

func TestASlowSaveExcusesOnlyAMixtureOfTheVersions(t *testing.T) {
	saves := []save{{Content: bytes.Repeat([]byte("a"), 4), Time: during(0, 3000)}, {Content: []byte("bb"), Time: during(1, 2100)}}
	for content, want := range map[string]bool{"bbaa": true, "bb\x00a": true, "bbba": false, "bbxa": false, "bba": false, "": false} {
		if got := mayMix(saves, []byte(content)); got != want {
			t.Errorf("%q is excused: %t, want %t", content, got, want)
		}
	}
}

// A mount on Linux 6.18 has produced the history that is excused here.
func TestAnOverwrittenStoreIsExcusedOnlyIfAWriteCanHaveCarriedIt(t *testing.T) {
	const old, written, first, second = 1, 2, 0x85, 0x8b
	for name, test := range map[string]struct {
		seen       uint64
		node, cell int // of the write
		time       span
		want       excuses
	}{
		"the second store":                   {second, 0, 0, during(6, 37), excuses{}},
		"the write":                          {written, 0, 0, during(6, 37), excuses{}},
		"a store during the write":           {first, 0, 0, during(6, 37), excuses{carriedStore: 1}},
		"a store before the write":           {first, 0, 0, during(9, 37), nil},
		"the second store follows the write": {first, 0, 0, during(4, 6), nil},
		"another node writes":                {first, 1, 0, during(6, 37), nil},
		"another cell is written":            {first, 0, 1, during(6, 37), nil},
		"the value before them all":          {old, 0, 0, during(6, 37), nil},
	} {
		sessions := []session{
			{Accesses: []access{
				{Kind: writeCells, Count: 1, Stamp: old, Time: during(1, 2)},
				{Kind: storeMapped, Count: 1, Stamp: first, Time: during(3, 7)},
				{Kind: storeMapped, Count: 1, Stamp: second, Time: during(8, 13)},
				{Kind: closeFile, Time: during(14, 26)},
			}},
			{Worker: 1, Node: test.node, Accesses: []access{{Kind: writeCells, Cell: test.cell, Count: 1, Stamp: written, Time: test.time}}},
			{Worker: 2, Accesses: []access{{Kind: readCells, Count: 1, Seen: [][2]uint64{{test.seen, test.seen}}, Time: during(40, 42)}}},
		}
		got := excuses{}
		judged(t, name, len(checkContent(sessions, got)) == 0, got, test.want)
	}
}

// A mount on Linux 6.18 has produced a history like the one that is excused here.
func TestZerosAreExcusedOnlyPastAnEndThatTheKernelWasLearning(t *testing.T) {
	for name, test := range map[string]struct {
		node, size int // of the truncation
		opened     int64
		stat       span
		want       excuses
	}{
		"a stat during the write":          {1, 2, 0, during(7, 10), excuses{cutWrite: 1}},
		"a stat before the write":          {1, 2, 0, during(7, 8), nil},
		"the node's own truncation":        {0, 2, 0, during(7, 10), nil},
		"a truncation before the open":     {1, 2, 6, during(7, 10), nil},
		"a truncation that keeps the cell": {1, 3, 0, during(7, 10), nil},
	} {
		sessions := []session{
			{Accesses: []access{{Kind: writeCells, Count: 4, Stamp: 1, Time: during(1, 2)}}},
			{Worker: 1, Node: test.node, Accesses: []access{
				{Kind: truncate, Cell: test.size, Time: during(3, 4)},
				{Kind: closeFile, Time: during(4, 5)},
			}},
			{Worker: 2, Accesses: []access{{Kind: fstatSize, Cell: test.size, Time: test.stat}}},
			{Open: during(test.opened, test.opened), Accesses: []access{
				{Kind: writeCells, Cell: 2, Count: 1, Stamp: 2, Time: during(9, 12)},
				{Kind: readCells, Cell: 2, Count: 1, Seen: [][2]uint64{{0, 0}}, Time: during(13, 14)},
			}},
		}
		got := excuses{}
		judged(t, name, len(checkContent(sessions, got)) == 0, got, test.want)
	}
}
