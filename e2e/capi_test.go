package e2e

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/client/dataset"
	"strake/ctl/bench/localcell"
	"strake/internal/skiptest"
	"strake/node/agent"
	"strake/proto/agent/agentclient"
)

const sanitize = "-g -fsanitize=address,undefined -fno-sanitize-recover=all"

// buildC builds the C library with sanitizers. It returns its test program, linked by
// pkg-config with the shared library, and the manual's example, linked with the static one.
func buildC(t *testing.T) (tests, example string) {
	needTools(t, "cc", "make", "pkg-config")
	dir := t.TempDir()
	manual, err := os.ReadFile("../docs/guides/c-library.md")
	check(t, err)
	_, source, _ := strings.Cut(string(manual), "```c\n")
	source, _, _ = strings.Cut(source, "```")
	check(t, os.WriteFile(filepath.Join(dir, "example.c"), []byte(source), 0o644))
	build := exec.Command("sh", "-ec", `
		make -s -C ../client/capi install OUT="$D/out" PREFIX="$D/usr" CFLAGS="$FLAGS"
		cc -Wall -Wextra -Werror $FLAGS -o "$D/tests" ../client/capi/tests/library_test.c $(pkg-config --cflags --libs strake) -Wl,-rpath,"$D/usr/lib"
		cc -Wall -Wextra -Werror $FLAGS -o "$D/example" "$D/example.c" $(pkg-config --cflags strake) "$D/usr/lib/libstrake.a"`)
	build.Env = append(os.Environ(), "D="+dir, "FLAGS="+sanitize, "PKG_CONFIG_PATH="+dir+"/usr/lib/pkgconfig")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return filepath.Join(dir, "tests"), filepath.Join(dir, "example")
}

func importPets(t *testing.T, c *localcell.Cluster, name string, files map[string]string) {
	dir := t.TempDir()
	for path, text := range files {
		check(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, path)), 0o755))
		check(t, os.WriteFile(filepath.Join(dir, path), []byte(text), 0o644))
	}
	_, err := dataset.Import(t.Context(), dial(t, c), name, dataset.ImportOptions{}, dataset.Path(dir))
	check(t, err)
}

func TestTheCLibrary(t *testing.T) {
	tests, example := buildC(t)
	c := start(t, localcell.Options{})
	importPets(t, c, "pets@v1", map[string]string{"a/empty": "", `b/"q"\é`: "quoted", "c/text": "hello"})
	socket := filepath.Join(c.Dir(), "agent")
	server, err := c.Spawn("agent", localcell.Program{Args: []string{"agent", "serve", "--socket", socket}})
	check(t, err)
	eventually(t, "the agent serves", time.Minute, func() bool {
		conn, err := agentclient.Dial(t.Context(), agentclient.Options{Socket: socket})
		return err == nil && conn.Close() == nil
	})
	program := func(ctx context.Context, path, argument string, env ...string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, path, argument)
		cmd.Env, cmd.Stderr = append(append(os.Environ(), "STRAKE_CELL="+c.Cell, "STRAKE_AGENT="+socket), env...), t.Output()
		return cmd
	}
	for _, scenario := range []string{"volume", "dataset", "fork", "no-agent"} {
		t.Run(scenario, func(t *testing.T) { check(t, program(t.Context(), tests, scenario).Run()) })
	}
	t.Run("an agent before 0.6.0", func(t *testing.T) {
		cfg := agent.Config{Client: client.Config{Addresses: c.Cell}, Socket: socket + "-old", Release: "0.5.0"}
		old, err := agent.Start(t.Context(), cfg)
		check(t, err)
		defer old.Close()
		cmd := program(t.Context(), tests, "volume", "STRAKE_AGENT="+cfg.Socket)
		cmd.Stderr = nil
		if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), "needs 0.6.0 or later") {
			t.Errorf("got %v: %s", err, out)
		}
	})
	t.Run("restart", func(t *testing.T) {
		cmd := program(t.Context(), tests, "restart")
		proceed, err := cmd.StdinPipe()
		check(t, err)
		out, err := cmd.StdoutPipe()
		check(t, err)
		check(t, cmd.Start())
		_, err = bufio.NewReader(out).ReadString('\n')
		check(t, err)
		check(t, server.Kill())
		check(t, server.Restart())
		check(t, proceed.Close())
		check(t, cmd.Wait())
	})
	t.Run("frozen", func(t *testing.T) {
		cmd := program(t.Context(), tests, "frozen")
		proceed, err := cmd.StdinPipe()
		check(t, err)
		out, err := cmd.StdoutPipe()
		check(t, err)
		cmd.Stderr = cmd.Stdout
		check(t, cmd.Start())
		steps := map[string]func() error{"freeze": server.Pause, "resume": server.Resume, "kill": server.Kill,
			"strake:": func() error { return server.Restart() }}
		for lines := bufio.NewScanner(out); lines.Scan(); {
			t.Log(lines.Text())
			if word, _, _ := strings.Cut(lines.Text(), " "); steps[word] != nil {
				check(t, steps[word]())
				delete(steps, word)
				_, _ = proceed.Write([]byte("\n")) // the program may have ended
			}
		}
		check(t, cmd.Wait())
	})
	t.Run("the manual's example, with a private agent", func(t *testing.T) {
		if _, err := os.Stat(agentclient.NodeSocket); err == nil {
			skiptest.Missing(t, "this machine runs a node agent")
		}
		importPets(t, c, "cats@v1", map[string]string{"first": "meow"})
		out, err := program(t.Context(), example, "cats@v1", "STRAKE_AGENT=", "STRAKE_BIN="+binary(t), "TMPDIR="+c.Dir()).Output()
		if string(out) != "meow" || err != nil {
			t.Errorf("printed %q: %v", out, err)
		}
	})
}
