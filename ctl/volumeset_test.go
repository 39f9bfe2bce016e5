package ctl

import (
	"testing"

	"strake/client"
)

func TestVolumeSetSaysWhatItChangedBeforeItFailed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newUpkeepCell(t, 3)
		c.prints(0, "volume create v --size 1MiB --k 2 --m 1")
		cell := c.dial()
		show := func() client.VolumeInfo {
			v, err := cell.Volume(t.Context(), "v")
			must(t, err)
			return v
		}

		c.prints(1, "volume set v --class missing --reserve-space -o json",
			"invalid-argument", "changed nothing; did not try --reserve-space; could not change --class: ", "no class")
		if v := show(); v.GuaranteedBytes != 0 {
			t.Errorf("%d bytes are reserved, although the command did not try", v.GuaranteedBytes)
		}

		c.prints(1, "volume set v --class inference --limit 2MiB --k 4 --m 2",
			"changed --class, --limit; could not change --k, --m: ", "servers")
		if v := show(); v.Class != "inference" || v.K != 2 {
			t.Errorf("got the class %s and k = %d, want inference and 2", v.Class, v.K)
		}
	})
}
