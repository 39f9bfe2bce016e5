package nbd

import (
	"bytes"
	"math"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"

	"strake/client"
	"strake/node/export"
)

const diskSize = MaxPayload + 1<<20

func TestInvalidRequestsAreRefusedAndTheConnectionContinues(t *testing.T) {
	path := serve(t, newMemDisk("v", diskSize), newMemDisk("v@s", 4096))
	data := func(n int) []byte { return make([]byte, n) }
	for _, c := range []struct {
		name, export string
		request      [][]byte
		want         syscall.Errno
	}{
		{"unknown command", "v", [][]byte{command(99, 0, 0, 512)}, syscall.EINVAL},
		{"unknown flag", "v", [][]byte{command(cmdRead, 1<<9, 0, 512)}, syscall.EINVAL},
		{"flag of another command", "v", [][]byte{command(cmdWrite, flagNoHole, 0, 3), data(3)}, syscall.EINVAL},
		{"read of 0", "v", [][]byte{command(cmdRead, 0, 0, 0)}, syscall.EINVAL},
		{"write of 0", "v", [][]byte{command(cmdWrite, 0, 0, 0)}, syscall.EINVAL},
		{"status of 0", "v", [][]byte{command(cmdBlockStatus, 0, 0, 0)}, syscall.EINVAL},
		{"write of the limit", "v", [][]byte{command(cmdWrite, 0, 0, MaxPayload), data(MaxPayload)}, 0},
		{"write above the limit", "v", [][]byte{command(cmdWrite, 0, 0, MaxPayload+1), data(MaxPayload + 1)}, syscall.EINVAL},
		{"read above the limit", "v", [][]byte{command(cmdRead, 0, 0, MaxPayload+1)}, syscall.EINVAL},
		{"read of 2^32-1", "v", [][]byte{command(cmdRead, 0, 0, math.MaxUint32)}, syscall.EINVAL},
		{"trim above the payload limit", "v", [][]byte{command(cmdTrim, 0, 0, diskSize)}, 0},
		{"trim of 2^32-1", "v", [][]byte{command(cmdTrim, 0, 0, math.MaxUint32)}, syscall.EINVAL},
		{"read past the end", "v", [][]byte{command(cmdRead, 0, diskSize-1, 2)}, syscall.EINVAL},
		{"read whose end overflows", "v", [][]byte{command(cmdRead, 0, math.MaxUint64, 2)}, syscall.EINVAL},
		{"cache past the end", "v", [][]byte{command(cmdCache, 0, diskSize, 1)}, syscall.EINVAL},
		{"write past the end", "v", [][]byte{command(cmdWrite, 0, diskSize-1, 2), data(2)}, syscall.ENOSPC},
		{"zeroes past the end", "v", [][]byte{command(cmdZeroes, 0, 1<<63, 2)}, syscall.ENOSPC},
		{"write to a snapshot", "v@s", [][]byte{command(cmdWrite, 0, 0, 2), data(2)}, syscall.EPERM},
		{"trim of a snapshot", "v@s", [][]byte{command(cmdTrim, 0, 0, 2)}, syscall.EPERM},
		{"zeroes to a snapshot", "v@s", [][]byte{command(cmdZeroes, 0, 0, 2)}, syscall.EPERM},
	} {
		for _, structured := range []bool{false, true} {
			p := connect(t, path, c.export, structured)
			p.send(c.request...)
			if got, _ := p.reply(); got != uint32(c.want) {
				t.Errorf("%s (structured: %v): error %d, want %d", c.name, structured, got, c.want)
			}
			p.works()
		}
	}
}

func TestInvalidOptionsAreRefusedAndNegotiationContinues(t *testing.T) {
	p := dial(t, serve(t, newMemDisk("v", 4096), newMemDisk("w", 4096)))
	p.send(clientFlags())
	for _, c := range []struct {
		name   string
		option []byte
		want   uint32
	}{
		{"unknown option", option(999, []byte("x")), repUnsupported},
		{"STARTTLS", option(5, nil), repUnsupported},
		{"unknown option of the limit", option(999, make([]byte, MaxOption)), repUnsupported},
		{"option above the limit", option(optGo, make([]byte, MaxOption+1)), repTooBig},
		{"LIST with data", option(optList, []byte("x")), repInvalid},
		{"GO of length 0", option(optGo, nil), repInvalid},
		{"name longer than its option", option(optGo, []byte{0xff, 0xff, 0xff, 0xff, 'v', 0, 0}), repInvalid},
		{"requests longer than their option", option(optGo, append(text("v"), 0xff, 0xff)), repInvalid},
		{"bytes after the requests", option(optInfo, append(text("v"), 0, 0, 0)), repInvalid},
		{"long name", goOption(strings.Repeat("v", maxString+1)), repTooBig},
		{"unknown export", goOption("x"), repUnknown},
		{"default export among several", goOption(""), repUnknown},
		{"context without structured replies", contextOption(optSetContext, "v", allocationName), repInvalid},
		{"2^32-1 queries", option(optListContext, wire.AppendUint32(text("v"), math.MaxUint32)), repInvalid},
		{"structured replies", option(optStructured, nil), repAck},
		{"context of another export", contextOption(optSetContext, "w", allocationName), repAck},
		{"the name with its tenant", goOption("default/v"), repAck},
	} {
		p.send(c.option)
		if got := p.finalReply(); got != c.want {
			t.Fatalf("%s: reply %#x, want %#x", c.name, got, c.want)
		}
	}
	p.send(command(cmdBlockStatus, 0, 0, 512))
	if errno, _ := p.reply(); errno != uint32(syscall.EINVAL) {
		t.Errorf("block status with another export's context: error %d", errno)
	}
}

func TestErrorsWithoutAReplyCloseTheConnection(t *testing.T) {
	path := serve(t, newMemDisk("v", 4096))
	for name, input := range map[string][]byte{
		"unknown client flag":   {0, 0, 0, 5},
		"wrong option magic":    slices.Concat(clientFlags(), make([]byte, 16)),
		"unknown export name":   slices.Concat(clientFlags(), option(optExportName, []byte("x"))),
		"export name of 2^32-1": slices.Concat(clientFlags(), optionHeader(optExportName, math.MaxUint32)),
	} {
		p := dial(t, path)
		if p.send(input); len(p.drain()) != 0 {
			t.Errorf("%s was answered", name)
		}
	}
	p := connect(t, path, "v", false)
	if p.send(make([]byte, requestSize)); len(p.drain()) != 0 {
		t.Error("a request with the wrong magic was answered")
	}
}

func TestHugeLengthsAllocateNothing(t *testing.T) {
	path := serve(t, newMemDisk("v", 4096))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	p := dial(t, path)
	if p.send(clientFlags(), optionHeader(optGo, math.MaxUint32)); p.finalReply() != repTooBig {
		t.Error("an option of 2^32-1 bytes was not refused as too big")
	}
	p = connect(t, path, "v", false)
	p.send(command(cmdWrite, 0, 0, math.MaxUint32))
	if errno, _ := p.reply(); errno != uint32(syscall.EINVAL) {
		t.Errorf("a write of 2^32-1 bytes: error %d", errno)
	}
	runtime.ReadMemStats(&after)
	if n := after.TotalAlloc - before.TotalAlloc; n > 1<<20 {
		t.Errorf("%d bytes were allocated", n)
	}
	connect(t, path, "v", true).works()
}

func TestATruncatedConversationWritesNothingAndHarmsNoOtherConnection(t *testing.T) {
	d := newMemDisk("v", 4096)
	path := serve(t, d)
	other := connect(t, path, "v", true)
	all := conversation()
	writeEnd := len(all) - requestSize
	for n := range len(all) {
		p := dial(t, path)
		p.send(all[:n])
		p.CloseWrite()
		p.drain()
		p.Close()
		other.send(command(cmdRead, 0, 100, 4))
		_, got := other.reply()
		// A complete write may be dropped with its connection, but never applied in part.
		if got := string(got[8:]); got != "\x00\x00\x00\x00" && (n < writeEnd || got != "data") {
			t.Fatalf("after %d of %d bytes the disk holds %q", n, len(all), got)
		}
	}
}

func TestMessagesMayArriveInSingleBytes(t *testing.T) {
	d := newMemDisk("v", 4096)
	input := conversation()
	if err := NewServer([]export.Disk{d}, nil).ServeConn(t.Context(), scripted{input: iotest.OneByteReader(bytes.NewReader(input))}); err != nil {
		t.Fatal(err)
	}
	if string(d.data[100:104]) != "data" || d.flushes != 2 {
		t.Errorf("the disk holds %q after %d flushes", d.data[100:104], d.flushes)
	}
}

func TestAClientThatReadsNoRepliesHoldsUpNoOther(t *testing.T) {
	path := serve(t, newMemDisk("v", diskSize))
	stalled := connect(t, path, "v", false)
	stalled.send(bytes.Repeat(command(cmdRead, 0, 0, MaxPayload), 100))
	stalled.read(1)
	p := connect(t, path, "v", true)
	p.send(command(cmdRead, 0, 0, MaxPayload))
	if errno, payload := p.reply(); errno != 0 || len(payload) != 8+MaxPayload {
		t.Errorf("error %d, %d bytes", errno, len(payload))
	}
}

func TestExportNameSendsZeroesOnlyToOldClients(t *testing.T) {
	path := serve(t, newMemDisk("v", 4096))
	for flags, length := range map[uint32]uint32{fixedNewstyle: 134, fixedNewstyle | noZeroes: 10} {
		p := dial(t, path)
		p.send(wire.AppendUint32(nil, flags), option(optExportName, nil))
		if size := wire.Uint64(p.read(length)); size != 4096 {
			t.Errorf("size %d", size)
		}
		p.works()
	}
}

func TestBlockStatusCoversTheRequestExactly(t *testing.T) {
	d := newMemDisk("v", 4096)
	copy(d.data[100:], "data")
	p := connect(t, serve(t, d), "v", true)
	for _, c := range []struct {
		flags          uint16
		offset, length uint32
		want           []uint32
	}{
		{0, 0, 4096, []uint32{100, stateHoleZero, 4, 0, 3992, stateHoleZero}},
		{0, 101, 2, []uint32{2, 0}},
		{flagOne, 50, 1000, []uint32{50, stateHoleZero}},
		{flagOne, 100, 1000, []uint32{4, 0}},
	} {
		want := wire.AppendUint32(nil, allocationID)
		for _, n := range c.want {
			want = wire.AppendUint32(want, n)
		}
		p.send(command(cmdBlockStatus, c.flags, uint64(c.offset), c.length))
		if _, got := p.reply(); !bytes.Equal(got, want) {
			t.Errorf("%+v: got % x", c, got)
		}
	}
}

func TestFUAFlushesAndDiskErrorsReachTheClient(t *testing.T) {
	d := newMemDisk("v", 4096)
	p := connect(t, serve(t, d), "v", true)
	for _, kind := range []uint16{cmdTrim, cmdZeroes} {
		p.send(command(kind, flagFUA, 0, 512))
		p.reply()
	}
	d.with(0, 0, func([]byte) {
		if d.fail = client.NewError(client.ErrNoSpace, "", "full"); d.flushes != 2 {
			t.Errorf("%d flushes, want 2", d.flushes)
		}
	})
	p.send(command(cmdWrite, 0, 0, 1), []byte{1})
	if errno, _ := p.reply(); errno != uint32(syscall.ENOSPC) {
		t.Errorf("a write to a full cell: error %d", errno)
	}
	d.with(0, 0, func([]byte) { d.fail = client.NewError(client.ErrCorrupt, "", "damaged") })
	p.send(command(cmdRead, 0, 0, 1))
	if errno, message := p.reply(); errno != uint32(syscall.EIO) || string(message) != "damaged" {
		t.Errorf("a failed read: error %d, %q", errno, message)
	}
}
