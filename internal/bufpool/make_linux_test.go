package bufpool

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"strake/internal/skiptest"
)

func TestLargeBuffersAskForHugePages(t *testing.T) {
	if _, err := os.Stat("/sys/kernel/mm/transparent_hugepage"); err != nil {
		skiptest.Unsupported(t, skiptest.Kernel, "the kernel has no transparent huge pages")
	}
	b := Make(hugeFrom)
	if len(b) != hugeFrom {
		t.Fatalf("got %d bytes, want %d", len(b), hugeFrom)
	}
	for _, at := range []*byte{&b[0], &b[len(b)-1]} {
		if flags := mappingFlags(t, uintptr(unsafe.Pointer(at))); !slices.Contains(flags, "hg") {
			t.Errorf("the mapping at %p has the flags %v, want hg among them", at, flags)
		}
	}
}

// mappingFlags returns the VmFlags of the mapping that holds an address.
func mappingFlags(t *testing.T, address uintptr) []string {
	maps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	inside := false
	for line := range strings.Lines(string(maps)) {
		var from, to uintptr
		if n, _ := fmt.Sscanf(line, "%x-%x", &from, &to); n == 2 {
			inside = from <= address && address < to
		} else if flags, ok := strings.CutPrefix(line, "VmFlags:"); ok && inside {
			return strings.Fields(flags)
		}
	}
	t.Fatalf("no mapping holds %#x", address)
	return nil
}
