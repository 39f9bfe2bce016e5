package doctorcmd

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"strake/ctl/cli"
	"strake/ctl/commands/agentcmd"
	"strake/ctl/commands/daemoncmd"
	"strake/ctl/commands/exportcmd"
	"strake/ctl/doctor"
)

// servicesOf returns what the doctor would check on a machine with some files, in one line.
func servicesOf(t *testing.T, files map[string]string, flags ...string) (line string) {
	root := t.TempDir()
	files["/strake.toml"] = "[meta]\ndir = '/m'\n[chunkd]\ndevice = ['/a', '/b']\nlisten = '127.0.0.1:7500'\n"
	files["/proc/7/environ"] = "STRAKE_CONFIG=" + root + "/strake.toml\x00" + files["/proc/7/environ"]
	for path, text := range files {
		if err := os.MkdirAll(filepath.Dir(root+path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(root+path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("STRAKE_CONFIG", root+"/strake.toml")
	probe := func(shared *cli.App) []*cobra.Command {
		var o options
		c := &cobra.Command{Use: "probe", RunE: func(cmd *cobra.Command, _ []string) error {
			list, notes, err := (&app{shared}).services(cmd, doctor.Machine{Root: root}, o)
			for _, s := range list {
				line += fmt.Sprintf("%s %d %v %v; ", s.Role, s.PID, s.Dirs, s.Listen)
			}
			for _, n := range notes {
				line += n.Remedy + "; "
			}
			return err
		}}
		o.add(c)
		return []*cobra.Command{c}
	}
	p := cli.Program{Commands: []func(*cli.App) []*cobra.Command{probe, daemoncmd.Commands, agentcmd.Commands, exportcmd.Commands}}
	if code := p.Main(append([]string{"probe"}, flags...), io.Discard, io.Discard); code != 0 {
		return fmt.Sprint("exit ", code)
	}
	return strings.TrimSuffix(line, "; ")
}

func process(line, status string) map[string]string {
	return map[string]string{"/proc/7/comm": "strake\n", "/proc/7/cmdline": strings.ReplaceAll(line+" ", " ", "\x00"), "/proc/7/status": status}
}

func agentWith(variable string) map[string]string {
	files := process("strake agent serve", "")
	files["/proc/7/environ"] = variable + "\x00"
	return files
}

func agentOf(cell string) []string { return []string{"--role", "node", "--cell", cell} }

func TestServicesFollowFlagsDaemonsAndConfiguration(t *testing.T) {
	const meta, chunk, node = "meta 0 [/m] [127.0.0.1:7400]", "chunk 0 [/a /b] [127.0.0.1:7500 127.0.0.1:8500]", "node 0 [] []"
	const gpu = "/sys/bus/pci/devices/0000:17:00.0"
	for _, c := range []struct {
		files map[string]string
		flags []string
		want  string
	}{
		{map[string]string{}, nil, meta + "; " + chunk + "; " + node},
		{map[string]string{gpu + "/vendor": "0x10de", gpu + "/class": "0x030200"}, nil, node},
		{map[string]string{"/etc/systemd/system/multi-user.target.wants/strake-meta.service": ""}, nil, meta},
		{process("strake chunkd serve --device /c", ""), nil, "chunk 7 [/c] [127.0.0.1:7500 127.0.0.1:8500]"},
		{process("strake -o json chunkd serve --listen=:7600", ""), nil, "chunk 7 [/a /b] [:7600 :8600]"},
		{process("strake volume ls", ""), []string{"--role", " Agent,"}, node},
		{process("strake chunkd serve", "NSpid:\t7\t1\n"), []string{"--role", "chunk"}, chunk + "; run strake doctor inside its container"},
		{process("strake chunkd serve --config /other", ""), []string{"--role", "chunk"}, chunk + "; run strake doctor with the same --config as that daemon"},
		{process("strake chunkd serve --config /other", ""), []string{"--role", "node"}, node},
		{process("strake agent serve --cell 127.0.0.1:7600", ""), agentOf("127.0.0.1:7700"), node},
		{process("strake agent serve --cell 192.0.2.1:7400", ""), agentOf("192.0.2.2:7400"), node},
		{process("strake agent serve", ""), agentOf("127.0.0.1:7700"), node},
		{process("strake agent serve --cell 127.0.0.1:7600,127.0.0.1:7700", ""), agentOf("localhost:7700"), "node 7 [] []"},
		{agentWith("STRAKE_CELL=127.0.0.1:7600"), agentOf("127.0.0.1:7700"), node},
		{agentWith("STRAKE_CELL=127.0.0.1:7700"), agentOf("127.0.0.1:7700"), "node 7 [] []"},
		{agentWith("STRAKE_CONFIG=/other"), []string{"--role", "node"}, node + "; run strake doctor with the same --config as that daemon"},
		{process("strake meta serve --listen :7600", ""), []string{"--role", "meta", "--cell", "127.0.0.1:7700"}, meta},
		{process("strake meta serve --listen :7700", ""), []string{"--cell", "127.0.0.1:7700"}, "meta 7 [/m] [:7700]"},
		{map[string]string{}, []string{"--device", "/x"}, "chunk 0 [/x] [127.0.0.1:7500 127.0.0.1:8500]"},
		{map[string]string{}, []string{"--role", "server"}, meta + "; " + chunk},
		{map[string]string{}, []string{"--role", "gpu0"}, "exit 2"},
	} {
		if got := servicesOf(t, c.files, c.flags...); got != c.want {
			t.Errorf("%q %q:\n got %s\nwant %s", c.files, c.flags, got, c.want)
		}
	}
}
