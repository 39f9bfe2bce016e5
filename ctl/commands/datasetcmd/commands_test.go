package datasetcmd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"strake/client"
	"strake/ctl/cli"
	"strake/ctl/commands/agentcmd"
	"strake/ctl/commands/benchcmd"
	"strake/ctl/commands/cellcmd"
	"strake/ctl/commands/daemoncmd"
	"strake/ctl/commands/fscmd"
	"strake/ctl/commands/tenantcmd"
	"strake/ctl/commands/volumecmd"
	"strake/ctl/devcell"
	"strake/files"
	"strake/internal/skiptest"
	"strake/node/agent"
	"strake/node/mounthelper"
	"strake/proto/agent/agentclient"
)

// asProgram makes the test binary act as strake.
const asProgram = "STRAKE_TEST_AS_PROGRAM"

var program = cli.Program{Commands: []func(*cli.App) []*cobra.Command{Commands, volumecmd.Commands, agentcmd.Commands, fscmd.Commands, cellcmd.Commands,
	benchcmd.Commands, daemoncmd.Commands, tenantcmd.Commands}}

func TestMain(m *testing.M) {
	if mounthelper.IsName(os.Args[0]) {
		os.Exit(mounthelper.Main(os.Args[1:], os.Stdout, os.Stderr))
	}
	if os.Getenv(asProgram) != "" {
		if os.Args[1] == "version" {
			printVersion()
			return
		}
		if self, _ := os.Executable(); filepath.Base(self) == "true" { // A copy under that name only knows its version.
			return
		}
		os.Exit(program.Main(os.Args[1:], os.Stdout, os.Stderr))
	}
	os.Exit(m.Run())
}

// printVersion stands in for strake version. A copy of the program acts as the earlier release in the file "version" beside it.
func printVersion() {
	self, _ := os.Executable()
	format := files.FormatVersion
	release, err := os.ReadFile(filepath.Join(filepath.Dir(self), "version"))
	if err == nil {
		format = files.LinksFormat
	}
	fmt.Printf(`{"version":%q,"formats":{"file-system":%d}}`, release, format)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// setUp starts a cell, puts strake on the PATH, and enters an empty directory.
func setUp(t testing.TB, node *agent.Config) {
	o := devcell.Options{Dir: t.TempDir(), ReserveBytes: 4096, Chunkds: 2, Listen: "127.0.0.1:0", Agent: node}
	work := t.TempDir()
	dir, err := os.MkdirTemp("", "dataset") // t.TempDir can be too long for a socket
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	self, err := os.Executable()
	must(t, err)
	must(t, os.Symlink(self, dir+"/strake"))
	for name, value := range map[string]string{"TMPDIR": dir, "XDG_CACHE_HOME": dir, "PATH": dir + ":" + os.Getenv("PATH"),
		asProgram: "1", "STRAKE_AGENT": "", "STRAKE_CONFIG": ""} {
		t.Setenv(name, value)
	}
	cell, err := devcell.Start(t.Context(), o, slog.New(slog.DiscardHandler), func(string, ...any) {})
	must(t, err)
	t.Cleanup(func() { must(t, cell.Stop()) })
	t.Setenv("STRAKE_CELL", cell.Address)
	t.Chdir(work)
}

// shell runs a script that must succeed, and returns its standard output.
func shell(t testing.TB, script string) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.Command("bash", "-euo", "pipefail", "-c", script)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s\n%v\n%s%s", script, err, out, &stderr)
	}
	return string(out)
}

const makeSource = `
mkdir -p src/train/cat src/train/dog src/hollow
echo meow > src/train/cat/1.jpg
echo woof > src/train/dog/1.jpg
head -c 300000 /dev/urandom > src/weights
ln -s train/dog src/val
strake dataset import ds@v1 src
`

func TestCommands(t *testing.T) {
	setUp(t, nil)
	shell(t, makeSource+`
		tar czf s-08.tgz -C src/train cat; tar czf s-09.tgz -C src/train dog; mkdir tars; cp s-0?.tgz tars
		cp s-08.tgz s.tbz; cp src/weights p.zip.001
		strake volume create raw --size 1MiB; strake volume import raw src/weights; strake tag create raw@v1`)
	for _, c := range []struct {
		line string
		code int
		want string
	}{
		{"ls ds@v1", 0, "train/cat/1.jpg\ntrain/dog/1.jpg\nweights\n"},
		{"ls ds@v1 -d", 0, "hollow/\ntrain/\nval\nweights\n"},
		{"ls strake://ds@v1/val -l", 0, "1  -rw-"},
		{"ls ds@v1 weights -o json", 0, `{"name":"weights","type":"file","size_bytes":300000,`},
		{"ls ds@v1 hollow -o json", 0, "[\n]\n"},
		{"show ds@v1 -o json", 0, `"files": 3`},
		{"cat ds@v1 /val/1.jpg", 0, "woof\n"},
		{"verify ds@v1", 0, "ds@v1 is intact: 3 files"},
		{"import ds@v2 src", 0, "wrote 0 B; 3 files stayed in place"},
		{"import shards@v1 s-{08..09}.tgz --subdirs", 0, "2 files"},
		{"ls shards@v1", 0, "s-08/cat/1.jpg\ns-09/dog/1.jpg\n"},
		{"import shards@v2 s-{08..10}.tgz", 1, "s-10.tgz: no such file"},
		{"import parts@v1 s.tbz p.zip.001 --subdirs", 0, "p.zip.001 was stored as it is"},
		{"ls parts@v1", 0, "s.tbz/cat/1.jpg"},
		{"import packed@v1 tars/", 0, "use a new tag and the source tars/*"},
		{"import ds@v1 src", 1, "the tag exists"},
		{"import raw@v2 src", 1, "holds data that is not a dataset"},
		{"import model@v1 src/weights src/train --subdirs", 0, "3 files"},
		{"import model@v2 --base model@v1 s-08.tgz --exclude dog/ --exclude train/cat", 0, "2 files"},
		{"ls model@v2", 0, "cat/1.jpg\nweights\n"},
		{"import model@v3 --base model@v2 --exclude /tmp/x", 1, "--exclude matched nothing"},
		{"import model@v3 --base model@v2", 0, "2 files"},
		{"import partly@v1 s-08.tgz src --exclude dog/ --exclude src/val --exclude train/cat", 1, `"src/val" does not match "val"`},
		{"import partly@v1 src --exclude *.tmp", 0, `--exclude matched nothing for "*.tmp"`},
		{"import partly@v2 src --exclude val", 0, "--exclude left out 1 path of the sources"},
		{"import partly@v3 --base partly@v2 --remove train/ --prefix train src/train/cat", 0, "1 file added, 0 replaced, 2 removed"},
		{"import partly@v4 src --remove train/", 1, "needs --base"},
		{"import model@v4 --base v3", 2, "such as model@v3"},
		{"import model@v4 --base model", 2, "such as model@v1"},
		{"import model@v4 src --exclude [", 1, "malformed"},
		{"import Qwen/Qwen2.5-7B@V1 src", 2, "a valid name is qwen-qwen2.5-7b@v1"},
		{"import ds:v3 src", 2, "such as ds@v3"},
		{"ls", 0, "\nds@v2 "},
		{"ls model -o json", 0, `"files": 3`},
		{"ls raw", 0, "no datasets"},
		{"ls none", 1, "none"},
		{"rm raw@v1 --yes", 1, "not a dataset"},
		{"rm raw --yes", 1, "no readable version"},
		{"rm model@v1", 1, "add --yes"},
		{"rm model@v1 --yes -o json", 0, `"being_read": false`},
		{"rm model", 1, "2 snapshots and tags"},
		{"rm model --yes", 0, "volume undelete model"},
		{"import ds src", 2, "has no tag"},
		{"import ds@v3 src --workers 0", 2, "1 to 256"},
		{"show raw@v1", 1, "not a dataset"},
		{"show ds@v9 -o json", 1, `"not-found"`},
		{"show ds@v1/train", 2, "whole dataset"},
		{"cat ds@v1 train", 1, "not a regular file"},
		{"cat ds@v1 none", 1, "no such file"},
		{"cat ds@v1", 2, "PATH"},
	} {
		var out bytes.Buffer
		if code := program.Main(strings.Fields("dataset "+c.line), &out, &out); code != c.code || !strings.Contains(out.String(), c.want) {
			t.Errorf("strake dataset %s: exit code %d, want %d and %q in:\n%s", c.line, code, c.code, c.want, &out)
		}
	}
}

func TestRemovingWhatIsBeingReadSaysSo(t *testing.T) {
	setUp(t, nil)
	shell(t, makeSource+`for v in 2 3 4; do strake dataset import ds@v$v src; done; strake snapshot create ds@plain`)
	cell, err := client.Dial(t.Context(), client.Config{Addresses: os.Getenv("STRAKE_CELL")})
	must(t, err)
	defer cell.Close()
	for _, name := range []string{"ds@v1", "ds@v2", "ds@v3", "ds@v4"} {
		_, err := cell.OpenSnapshot(t.Context(), name)
		must(t, err)
	}
	for _, line := range []string{"dataset rm ds@v1", "tag rm ds@v2", "snapshot rm ds@v3", "dataset rm ds"} {
		for _, flag := range []string{"", " --yes"} {
			var out bytes.Buffer
			if code := program.Main(strings.Fields(line+flag), &out, &out); (code == 0) != (flag != "") || !strings.Contains(out.String(), "being read") {
				t.Errorf("strake %s%s: exit code %d:\n%s", line, flag, code, &out)
			}
		}
	}
	shell(t, `strake volume undelete ds; (strake tag rm ds@plain --yes 2>&1 || true) | grep "not a tag"`)
}

func TestRefusedFirstImportLeavesNoVolume(t *testing.T) {
	setUp(t, nil)
	shell(t, `
		mkdir -p empty hollow/dir; printf 'PK\3\4zip' > a.zip; printf '\3757zXZ\0xz' > a.xz
		strake volume create mine --size 1MiB
		for source in a.zip a.xz empty hollow -; do
			if strake dataset import new@v1 $source < /dev/null; then exit 1; fi
			if strake volume show new; then exit 1; fi
		done
		if strake dataset import mine@v1 empty; then exit 1; fi
		strake volume show mine`)
}

func TestPipesToAndFromTarSucceed(t *testing.T) {
	setUp(t, nil)
	shell(t, makeSource+`
		rm -r src/train/cat
		tar cz -C src . | strake dataset import ds@v2 -
		mkdir out
		strake volume export ds@v2 - | tar x -C out
		diff -r src out
		strake dataset cat ds@v2 weights | cmp - src/weights
		if strake volume export ds@v2 - | head -c 100 > /dev/null; then exit 1; fi`)
}

func needFUSE(t *testing.T) {
	if _, err := exec.LookPath("fusermount3"); err != nil || unix.Access("/dev/fuse", unix.W_OK) != nil {
		skiptest.Missing(t, "it needs /dev/fuse and fusermount3")
	}
}

func TestAMountOfADirectoryDoesNotAdoptAPrivateAgent(t *testing.T) {
	needFUSE(t)
	setUp(t, nil)
	shell(t, makeSource)
	socket, err := agentclient.PrivateSocket(os.Getenv("STRAKE_CELL"))
	must(t, err)
	private, err := agent.Start(t.Context(), agent.Config{Client: client.Config{Addresses: os.Getenv("STRAKE_CELL")}, Socket: socket, IdleTimeout: time.Hour})
	must(t, err)
	defer private.Close()
	var m mounted
	must(t, json.Unmarshal([]byte(shell(t, "strake mount ds@v1/train/ mnt --io-timeout 1h -o json")), &m))
	defer exec.Command("fusermount3", "-uz", m.Dir).Run()
	if m.Agent || m.Path != "train" || m.Files != 2 {
		t.Fatalf("%+v", m)
	}
	must(t, private.Close())
	shell(t, `diff -r src/train mnt; if strake mount ds@v1/weights other || strake mount ds@v1/none other; then exit 1; fi`)
}

func TestMountRunsInTheBackgroundUntilUnmounted(t *testing.T) {
	needFUSE(t)
	setUp(t, &agent.Config{})
	shell(t, makeSource+`if strake mount ds@v9 mnt || strake mount ds@v1 mnt --read-ahead 0; then exit 1; fi`)
	dir, err := filepath.Abs("mnt")
	must(t, err)
	t.Cleanup(func() { exec.Command("fusermount3", "-uz", dir).Run() })
	for flag, stop := range map[string]string{"": "fusermount3 -u mnt", "--direct": "kill $PID"} {
		var m mounted
		must(t, json.Unmarshal([]byte(shell(t, "strake mount ds@v1 mnt -o json "+flag)), &m))
		if m.Agent != (flag == "") || m.Files != 3 {
			t.Errorf("with %q: %+v", flag, m)
		}
		process, err := unix.PidfdOpen(m.PID, 0)
		must(t, err)
		defer unix.Close(process)
		shell(t, "PID="+strconv.Itoa(m.PID)+"; diff -r src mnt; "+stop)
		for err = syscall.EINTR; err == syscall.EINTR; { // until the process ends
			_, err = unix.Poll([]unix.PollFd{{Fd: int32(process), Events: unix.POLLIN}}, -1)
		}
		if left, err := os.ReadDir("mnt"); err != nil || len(left) > 0 {
			t.Errorf("after %q the directory holds %v, %v", stop, left, err)
		}
	}
}

func TestAMountReadsAroundAnAgentOnlyIfNothingIsLost(t *testing.T) {
	needFUSE(t)
	setUp(t, nil)
	shell(t, makeSource+`strake dataset import other/ds@v1 src/train`)
	for name, c := range map[string]struct {
		config  agent.Config
		metrics bool
		tenant  string // of the socket
		flags   string
		direct  bool
	}{
		"plain":          {direct: true},
		"cache":          {config: agent.Config{CacheDir: t.TempDir(), CacheBytes: 8 << 20}},
		"metrics":        {metrics: true},
		"another tenant": {tenant: "other"},
		"no rights":      {flags: "--credentials /nonexistent"},
	} {
		t.Run(name, func(t *testing.T) {
			dir, want := filepath.Join(os.Getenv("TMPDIR"), strings.Fields(name)[0]), "src"
			must(t, os.MkdirAll(filepath.Join(dir, c.tenant), 0o700))
			c.config.Client.Addresses, c.config.Socket = os.Getenv("STRAKE_CELL"), dir+"/agent.sock"
			if c.tenant != "" {
				c.config.TenantSockets, want = dir, "src/train"
			}
			node, err := agent.Start(t.Context(), c.config)
			must(t, err)
			defer node.Close()
			if c.metrics {
				node.Collectors()
			}
			t.Setenv("STRAKE_AGENT", filepath.Join(dir, c.tenant, "agent.sock"))
			var m mounted
			must(t, json.Unmarshal([]byte(shell(t, "strake mount ds@v1 mnt -o json "+c.flags)), &m))
			defer exec.Command("fusermount3", "-uz", m.Dir).Run()
			if !m.Agent || m.Direct != c.direct {
				t.Fatalf("%+v", m)
			}
			if c.direct {
				must(t, node.Close())
			}
			shell(t, "diff -r mnt "+want)
		})
	}
}
