package mount

import (
	"os"
	"os/exec"
	"testing"
	"time"

	"strake/internal/errs"
	"strake/internal/files/filestest"
)

func TestWithoutSpaceAScriptLosesALineOnlyIfItSeesAnError(t *testing.T) {
	dir, cell := t.TempDir(), filestest.New(t, 64<<20)
	defer mountOn(t, cell, dir+"/a", 0)()
	defer mountOn(t, cell, dir+"/b", 0)()
	cell.SetFaults(filestest.Faults{Write: func(volume string) error {
		if volume == filestest.Index {
			return nil
		}
		return errs.New(errs.NoSpace, "", "the quota is used up")
	}})
	cases := []struct{ file, script, want string }{
		{"job", "exec >>job; /bin/echo started; echo finished", "started\nfinished\n"},
		{"builtin", "echo one >>builtin; echo two >>builtin", "one\ntwo\n"},
		{"command", "/bin/echo refused >>command", ""},
		{"saved", "exec >saved; /bin/echo refused; true", ""},
	}
	for _, c := range cases {
		script := exec.Command("bash", "-ec", "cd "+dir+"/a; "+c.script)
		if out, err := script.CombinedOutput(); (err == nil) != (c.want != "") {
			t.Fatalf("%s: %v\n%s", c.script, err, out)
		}
		for c.want == "" { // The kernel releases the file after the script has ended, and that drops the line.
			left, err := os.ReadFile(dir + "/a/" + c.file)
			must(t, err)
			if len(left) == 0 {
				break
			}
			time.Sleep(50 * time.Millisecond)
		}
	}
	cell.SetFaults(filestest.Faults{})
	for _, c := range cases {
		for {
			onWriter, err := os.ReadFile(dir + "/a/" + c.file)
			must(t, err)
			if string(onWriter) != c.want && c.want != "" {
				t.Fatalf("%s has left %q", c.script, onWriter)
			}
			committed, err := os.ReadFile(dir + "/b/" + c.file)
			must(t, err)
			if string(committed) == c.want {
				break
			}
			if len(committed) > 0 {
				t.Fatalf("%s has committed %q", c.script, committed)
			}
			time.Sleep(50 * time.Millisecond)
		}
	}
}
