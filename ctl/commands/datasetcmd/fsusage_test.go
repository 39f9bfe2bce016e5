package datasetcmd

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
)

// refuses defines a function for scripts: its arguments are an exit code, a part of the output, and a command.
const refuses = `
refuses() {
	code=0; out=$("${@:3}" 2>&1) || code=$?
	[[ $code = "$1" && $out = *"$2"* ]] || { echo "$*: exit $code: $out"; exit 1; }
}
`

func TestUsageCountsAsDuDoes(t *testing.T) {
	needFUSE(t)
	setUp(t, nil)
	unmountAtEnd(t, "a")
	shell(t, `
		strake fs create runs --size 1GiB; strake mount runs a; cd a
		mkdir -p one/deep two@home $'line\nbreak'
		head -c 100001 /dev/urandom > one/deep/data; ln one/deep/data one/link; ln one/link two@home/link
		echo x > two@home/sparse; truncate -s 500M two@home/sparse; ln -s one latest
		strake snapshot create runs@monday`)
	for arg, dir := range map[string]string{
		"runs": "a", "runs/": "a", "default/runs": "a", "runs/one": "a/one", "strakefs://runs/latest/": "a/one", "runs/two@home": "a/two@home",
		"default/runs@monday/one/deep": "a/one/deep", "default/runs:/one/../two@home": "a/two@home", "runs/one/link": "a/one/link",
	} {
		var got struct {
			Used     uint64 `json:"used_bytes"`
			Apparent uint64 `json:"apparent_bytes"`
		}
		must(t, json.Unmarshal([]byte(shell(t, "strake fs usage -o json "+arg)), &got))
		want := shell(t, fmt.Sprintf("{ du -sB1 %s; du -sb %[1]s; } | cut -f1", dir))
		if fmt.Sprintf("%d\n%d\n", got.Used, got.Apparent) != want {
			t.Errorf("%s: got %+v, and du says %q", arg, got, want)
		}
	}
	shell(t, refuses+`
		rm -r a/one; mkdir a/$'bad\xff'
		refuses 0 '"path": "\"/bad\\xff\""' strake fs usage runs -o json
		refuses 1 '"one" does not exist' strake fs usage runs/one
		refuses 1 "leads out" strake fs usage runs/..
		refuses 1 "file system run/one" strake fs usage run/one
		refuses 1 "tuesday" strake fs usage runs@tuesday
		refuses 2 "not a mount point" strake fs usage /mnt/runs
		refuses 2 "negative" strake fs usage runs --depth -1`)
	text := shell(t, "strake fs usage runs@monday --depth 2")
	for _, want := range []string{"used by 2 files, 9 names", fmt.Sprint("NAMES ", os.Geteuid(), " "), "NAMES /one 100", "/two@home 4.0 KiB 500", "/one/deep 0 B", `"/line\nbreak"`} {
		if !strings.Contains(strings.Join(strings.Fields(text), " "), want) {
			t.Errorf("%q is missing from:\n%s", want, text)
		}
	}
}
