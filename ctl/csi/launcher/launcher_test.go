package launcher

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/fstest"

	"strake/internal/errs"
	"strake/node/export/attach"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// scripted returns a launcher whose program is a shell script.
func scripted(t *testing.T, script string) Local {
	program := filepath.Join(t.TempDir(), "strake")
	check(t, os.WriteFile(program, []byte("#!/bin/sh\n"+script), 0o755))
	return Local{Program: program, Flags: []string{"--cell=c"}, Logger: slog.New(slog.DiscardHandler)}
}

// background runs f until the test ends.
func background(t *testing.T, f func(context.Context)) {
	var running sync.WaitGroup
	running.Go(func() { f(t.Context()) })
	t.Cleanup(running.Wait)
}

func TestAnErrorKeepsItsKindAndHintAcrossTheSocket(t *testing.T) {
	local := scripted(t, `printf '{"waiting":{}}\n{"error":{"kind":"lease-held","message":"%s","hint":"wait"}}\n' "$(printf '%s|' "$@")" >&2; exit 1`)
	socket := filepath.Join(filepath.Dir(local.Program), "s")
	l, err := net.Listen("unix", socket)
	check(t, err)
	background(t, func(ctx context.Context) { Serve(ctx, l, local) })
	err = Remote(socket).Launch(t.Context(), Request{Verb: Mount, Name: "-v@1", Dir: "/a b;c"})
	if want := "mount|--output=json|--cell=c|--class=|--job=|--|-v@1|/a b;c|"; !errors.Is(err, errs.LeaseHeld) || err.Error() != want || errs.HintOf(err) != "wait" {
		t.Errorf("got %v (%v), want %s", err, errs.KindOf(err), want)
	}
	if err := Remote(socket).Launch(t.Context(), Request{Verb: "volume"}); !errors.Is(err, errs.InvalidArgument) {
		t.Errorf("another verb: %v", err)
	}
}

func TestOnlyPausedDevicesAreResumed(t *testing.T) {
	host := attach.Host{RunDir: t.TempDir()}
	for name, driver := range map[string]string{"failed": "loop", "paused": "nbd"} {
		check(t, os.Mkdir(filepath.Join(host.RunDir, name), 0o755))
		check(t, os.WriteFile(filepath.Join(host.RunDir, name, "record"), []byte(`{"name":"`+name+`","state":"attached","driver":"`+driver+`"}`), 0o644))
	}
	local := scripted(t, `exec echo "$@" >"$0.fifo"`)
	check(t, syscall.Mkfifo(local.Program+".fifo", 0o600))
	background(t, func(ctx context.Context) { local.Resume(ctx, host) })
	got, err := os.ReadFile(local.Program + ".fifo")
	if want := "attach --output=json --cell=c --class= --job= --driver= -- paused\n"; err != nil || string(got) != want {
		t.Errorf("ran %q (%v), want %q", got, err, want)
	}
}

// serving returns the remote end of a launcher.
func serving(t *testing.T, l Launcher) Remote {
	socket := filepath.Join(t.TempDir(), "s")
	listener, err := net.Listen("unix", socket)
	check(t, err)
	background(t, func(ctx context.Context) { Serve(ctx, listener, l) })
	return Remote(socket)
}

func TestOnlyAWholeProgramThatRunsReplacesTheLaunchers(t *testing.T) {
	dir := t.TempDir()
	logged := func(release string) string { return `echo ` + release + ` "$1" >>` + dir + "/calls\n" }
	local, err := scripted(t, logged("old")).Upgradable(filepath.Join(dir, "strake"))
	check(t, err)
	remote := serving(t, local)
	offer := func(script string, missing int64) error {
		program := "#!/bin/sh\n" + script
		return remote.Launch(t.Context(), Request{Verb: Upgrade, Program: strings.NewReader(program), ProgramSize: int64(len(program)) + missing})
	}
	check(t, offer(logged("old"), 0))
	if offer(logged("cut"), 1) == nil || offer("exit 1", 0) == nil {
		t.Error("a truncated or a failing program was accepted")
	}
	check(t, offer(logged("new"), 0))
	installed, err := os.Stat(local.Program)
	check(t, err)
	check(t, offer(logged("new"), 0))
	if again, _ := os.Stat(local.Program); !os.SameFile(installed, again) {
		t.Error("the same program has replaced itself, so all mounts would restart")
	}
	restarted, err := scripted(t, logged("old")).Upgradable(local.Program)
	check(t, err)
	check(t, restarted.Launch(t.Context(), Request{Verb: Mount}))

	calls, err := os.ReadFile(dir + "/calls")
	if want := "old remount\nnew version\nnew remount\nnew remount\nnew mount\n"; err != nil || string(calls) != want {
		t.Errorf("the calls were %q (%v), want %q", calls, err, want)
	}
}

func TestANodePluginStopsOfferingToALauncherThatTakesNoProgram(t *testing.T) {
	large := filepath.Join(t.TempDir(), "large")
	check(t, os.WriteFile(large, make([]byte, 8<<20), 0o755))
	var log strings.Builder
	Offer(t.Context(), serving(t, scripted(t, "")), large, slog.New(slog.NewTextHandler(&log, nil)))
	if !strings.Contains(log.String(), "without --program") {
		t.Errorf("it has logged %q", &log)
	}
}

func TestAMountThatBeginsDuringAnUpgradeGetsTheNewProgram(t *testing.T) {
	dir := t.TempDir()
	check(t, os.WriteFile(dir+"/new", []byte("#!/bin/sh\necho \"$@\" >"+dir+"/call\n"), 0o755))
	local, err := scripted(t, `mv `+dir+`/new "$0"`).Upgradable(filepath.Join(dir, "strake"))
	check(t, err)
	check(t, local.Launch(t.Context(), Request{Verb: Mount, Dir: "/pod"}))
	if call, err := os.ReadFile(dir + "/call"); err != nil || !strings.HasSuffix(string(call), "--outdated -- /pod\n") {
		t.Errorf("the new program has run with %q (%v)", call, err)
	}
}

func TestNoOtherUserCanReplaceTheLaunchersProgram(t *testing.T) {
	own := scripted(t, "")
	volume := t.TempDir()
	check(t, os.Chmod(volume, 0o777))
	below := filepath.Join(volume, "below")
	check(t, os.Mkdir(below, 0o755))
	if local, err := own.Upgradable(below + "/strake"); err != nil || local.Program != own.Program {
		t.Errorf("below a directory that all can write, the launcher runs %s (%v)", local.Program, err)
	}
	local, err := own.Upgradable(volume + "/strake")
	check(t, err)
	if info, _ := os.Stat(volume); !local.upgradable || info.Mode().Perm() != 0o755 {
		t.Errorf("in an emptyDir, the launcher runs %s, and leaves the mode %v", local.Program, info.Mode())
	}
}

func TestALackOfMemoryKillsOnlyOneDaemon(t *testing.T) {
	const setting = "sys/fs/cgroup/kubepods/launcher/memory.oom.group"
	for groups, want := range map[string]string{"0::/kubepods/launcher\n": "0", "4:memory:/kubepods/launcher\n0::/\n": "1\n"} {
		root := t.TempDir()
		check(t, os.CopyFS(root, fstest.MapFS{"proc/self/cgroup": {Data: []byte(groups)}, setting: {Data: []byte("1\n")}}))
		check(t, clearOOMGroup(root))
		if got, err := os.ReadFile(filepath.Join(root, setting)); string(got) != want {
			t.Errorf("in the groups %q, the setting is %q (%v), want %q", groups, got, err, want)
		}
	}
}
