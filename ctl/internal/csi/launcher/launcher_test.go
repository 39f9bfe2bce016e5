package launcher

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"strake/client/export/attach"
	"strake/internal/errs"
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
