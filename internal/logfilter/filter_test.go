package logfilter

import (
	"strings"
	"testing"
)

func TestTheVolumesOfAnEntry(t *testing.T) {
	for arguments, want := range map[string]string{
		"tenant=a name=v size_bytes=1":                          "a/v",
		"tenant=a volume=v name=monday tenant=a volume=w":       "a/v a/w",
		"tenant=a volume=v snapshot=s to_tenant=b to_name=copy": "a/v b/copy",
		"tenant=a name=v new_name=w":                            "a/v a/w",
		"volume_name=a/v id=7":                                  "a/v",
		"volumes=a/v,a/w":                                       "a/v a/w",
		"name=nightly weight=3":                                 "",
		`tenant=a job="x name=v"`:                               "",
	} {
		if got := strings.Join(VolumesIn(arguments), " "); got != want {
			t.Errorf("%s: got %q, want %q", arguments, got, want)
		}
	}
}
