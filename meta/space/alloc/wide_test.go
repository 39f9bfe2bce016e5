package alloc

import (
	"testing"

	"strake/internal/layout"
	"strake/internal/space/govern"
	"strake/meta/state"
)

func TestOldSegmentsCountAsNeighborsOnlyWhileTheWriterAvoidsAServer(t *testing.T) {
	const segments = 2 * govern.MaxWidth
	for anyOrder, want := range map[bool]int{false: govern.MaxWidth - 1, true: segments} {
		n := neighbors{anyOrder: anyOrder}
		for range segments {
			n = n.with(state.PlacedSegment{Devices: []layout.DeviceID{1}})
		}
		if shards, _ := n.load(); shards[1] != want {
			t.Errorf("with anyOrder %v the device has a load of %d, want %d", anyOrder, shards[1], want)
		}
	}
}
