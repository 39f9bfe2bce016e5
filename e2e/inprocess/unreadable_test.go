package inprocess

import (
	"strings"
	"syscall"
	"testing"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/vfs/faultfs"
)

func TestBadSectorsAreCorruptButADriveThatReadsNothingIsUnavailable(t *testing.T) {
	for name, c := range map[string]struct {
		unreadable string // the prefix of the paths
		want       []error
	}{
		"bad sectors":     {"shards/", []error{errs.Corrupt}},
		"the whole drive": {"", []error{errs.Unavailable, errs.Deadline}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				s, a, b := newSite(t), faultfs.NewFault(newDrive()), faultfs.NewFault(newDrive())
				s.up("a", bays{"d": a})
				s.up("b", bays{"d": b})
				s.fill(a, b)
				v := open(t, s.Dial(), "v", client.OpenOptions{})
				refuse := func(op faultfs.Op) error {
					if op.Kind == faultfs.OpRead && strings.HasPrefix(op.Path, c.unreadable) {
						return syscall.EIO
					}
					return nil
				}
				a.Hook(refuse)
				b.Hook(refuse)
				fails(t, "a read without two of three shards", reads(t.Context(), v, s.want, 0), c.want...)
			})
		})
	}
}
