package ctl

import (
	"fmt"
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

		c.prints(1, "volume set v --class missing --limit 3MiB", "changed nothing; could not change --class, --limit: ")
		for _, duration := range []string{"48h", "-1h"} {
			c.prints(1, "volume set v --class training --emergency-reserve "+duration, "24h")
			if v := show(); v.Class != "inference" {
				t.Errorf("--emergency-reserve %s was refused only after the class had become %s", duration, v.Class)
			}
		}
	})
}

// The tenant's quota has room for the reservation at 2+1, but not at 1+2.
func TestVolumeSetReservesSpaceOnlyAtTheGeometryThatIsMeantForIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newUpkeepCell(t, 3)
		c.prints(0, "volume create probe --size 256MiB --k 2 --m 1 --reserve-space")
		probe, err := c.dial().Volume(t.Context(), "probe")
		must(t, err)
		c.prints(0, "volume rm probe --now --yes")
		c.prints(0, fmt.Sprintf("tenant create t --quota-stored %d", probe.GuaranteedBytes*3/2))
		c.prints(0, "volume create t/v --size 256MiB --k 1 --m 2 --overcommit")
		c.prints(1, "volume set t/v --reserve-space", "try: have the quota raised")

		c.prints(0, "volume set t/v --k 2 --m 1 --reserve-space", "are reserved")
		c.prints(0, "volume set t/v --k 1 --m 2 --overcommit --reserve-space=false", "1+2")
	})
}
