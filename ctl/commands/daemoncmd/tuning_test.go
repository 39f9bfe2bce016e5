package daemoncmd

import "testing"

func TestALinksSpeedIsTypedInBitsOrInBytes(t *testing.T) {
	const hundredGigabits = 12_500_000_000
	for _, text := range []string{"100Gbit", "100 Gbit/s", " 100gbit ", "100Gb/s", "100Gbps", "100Gb", "100GbE", "100000Mb/s", "12.5GB/s", "12.5GBps"} {
		var speed linkSpeed
		if err := speed.Set(text); err != nil || speed != hundredGigabits || speed.String() != "100 Gbit/s" {
			t.Errorf("%q is %d bytes a second, shown as %s: %v", text, int64(speed), &speed, err)
		}
	}
	for _, text := range []string{"100G", "100GB", "100000", "", "-1Gbit", "0Gbit", "fast"} {
		if err := new(linkSpeed).Set(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
	if speed := linkSpeed(1); speed.Set("Auto") != nil || speed != 0 {
		t.Errorf("auto is %d", int64(speed))
	}
}
