package datasetcmd

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"strake/ctl/doctor"
	"strake/internal/errs"
)

func TestADeniedMountNamesAppArmorOnlyWhereThatApplies(t *testing.T) {
	machine := doctor.Machine{Root: t.TempDir()}
	denied := errs.New(errs.Unavailable, "", "fusermount3: mount failed: Permission denied").WithHint("usual")
	if hint := errs.HintOf(explainAppArmor(denied, machine)); hint != "usual" {
		t.Errorf("without AppArmor, the hint is %q", hint)
	}
	must(t, os.CopyFS(machine.Root, fstest.MapFS{"sys/module/apparmor/parameters/enabled": {Data: []byte("Y")}, "etc/apparmor.d/fusermount3": {}}))
	if err := explainAppArmor(denied, machine); err.Error() != denied.Error() || !strings.Contains(errs.HintOf(err), "AppArmor") {
		t.Errorf("with AppArmor, got %q with the hint %q", err, errs.HintOf(err))
	}
}
