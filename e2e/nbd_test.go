package e2e

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"strake/ctl/bench/localcell"
	"strake/internal/skiptest"
)

// needTools skips a test whose counterparts are not installed. In CI it fails instead.
func needTools(t testing.TB, tools ...string) {
	t.Helper()
	for _, name := range tools {
		if _, err := exec.LookPath(name); err != nil {
			skiptest.Missing(t, "%s is not installed", name)
		}
	}
}

// tool runs a program that must succeed, and returns its standard output.
func tool(t testing.TB, name string, args ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.Command(name, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s%s", name, strings.Join(args, " "), err, out, &stderr)
	}
	return string(out)
}

// strakeExits runs strake, checks its exit code and returns all its output.
func strakeExits(t testing.TB, c *localcell.Cluster, code int, args ...string) string {
	t.Helper()
	r, err := c.Run(t.Context(), args...)
	if err != nil || r.Code != code {
		t.Fatalf("strake %s: exit %d, want %d (%v)\n%s%s", strings.Join(args, " "), r.Code, code, err, r.Stdout, r.Stderr)
	}
	return r.Stdout + r.Stderr
}

// serveNBD starts `strake nbd serve` and returns it with its exports' URIs.
func serveNBD(t testing.TB, c *localcell.Cluster, listen string, names ...string) (*localcell.Process, []string) {
	t.Helper()
	out, in := io.Pipe()
	p, err := c.Spawn("nbd", localcell.Program{Args: append([]string{"nbd", "serve", "-o", "json", "--listen", listen}, names...), Stdout: in})
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		<-p.Ended()
		in.Close()
	}()
	var ready struct{ Exports []struct{ URI string } }
	if err := json.NewDecoder(out).Decode(&ready); err != nil {
		t.Fatalf("%v\n%s", err, p.Tail(10))
	}
	go io.Copy(io.Discard, out)
	var uris []string
	for _, e := range ready.Exports {
		uris = append(uris, e.URI)
	}
	return p, uris
}

func TestNBDWorksWithRealClients(t *testing.T) {
	needTools(t, "qemu-io", "qemu-img", "nbdinfo", "nbdcopy", "fio")
	c, dir := start(t, localcell.Options{Chunkds: 3}), t.TempDir()
	image, back := filepath.Join(dir, "image"), filepath.Join(dir, "back")
	content := make([]byte, 16<<20)
	rand.Read(content[4<<20 : 7<<20])
	if err := os.WriteFile(image, content, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"a", "b"} {
		strakeExits(t, c, 0, "volume", "create", name, "--size", "16MiB")
	}
	server, uris := serveNBD(t, c, "127.0.0.1:0", "a", "b")
	a, b := uris[0], uris[1]

	for _, feature := range []string{"flush", "fua", "trim", "zero", "cache", "multi-conn"} {
		tool(t, "nbdinfo", "--can", feature, a)
	}
	if list := tool(t, "nbdinfo", "--list", "--no-content", a); !strings.Contains(list, `export="b"`) {
		t.Errorf("the list lacks export b:\n%s", list)
	}
	tool(t, "qemu-img", "convert", "-n", "-f", "raw", "-O", "raw", image, a)
	tool(t, "qemu-img", "compare", "-f", "raw", "-F", "raw", image, a)
	if got := strings.Fields(tool(t, "nbdinfo", "--map", "--totals", a)); got[0] != "3145728" {
		t.Errorf("allocated bytes: %v", got)
	}
	tool(t, "qemu-io", "-f", "raw", b, "-c", "write -P 1 0 1M", "-c", "write -f -P 2 513 1000", "-c", "write -z 8000 10000",
		"-c", "discard 64k 64k", "-c", "flush", "-c", "read -P 1 0 513", "-c", "read -P 2 513 1000", "-c", "read -P 1 1513 6487",
		"-c", "read -P 0 8000 10000", "-c", "read -P 1 18000 1000", "-c", "read -P 0 64k 64k")
	tool(t, "fio", "--name=verify", "--ioengine=nbd", "--uri="+b, "--rw=randwrite", "--bsrange=512-64k", "--iodepth=16",
		"--size=4M", "--verify=crc32c", "--verify_state_save=0")
	tool(t, "nbdcopy", "--flush", image, b)
	tool(t, "nbdcopy", b, back)
	tool(t, "cmp", image, back)

	if out := strakeExits(t, c, 1, "nbd", "serve", "a", "--listen", "127.0.0.1:0"); !strings.Contains(out, "--force") {
		t.Errorf("a second server for a volume in use gives no advice: %s", out)
	}
	strakeExits(t, c, 0, "snapshot", "create", "b@s")
	if err := server.Stop(); err != nil {
		t.Fatal(err)
	}
	_, uris = serveNBD(t, c, "unix:"+filepath.Join(dir, "s"), "b@s")
	tool(t, "nbdinfo", "--is", "read-only", uris[0])
	tool(t, "qemu-img", "compare", "-f", "raw", "-F", "raw", image, uris[0])
}

// A client that reconnects does not repeat the writes that it has not flushed.
func TestNBDKeepsAnUnflushedWriteThroughACrashOfAllServers(t *testing.T) {
	needTools(t, "qemu-io")
	c := start(t, localcell.Options{Chunkds: 2})
	strakeExits(t, c, 0, "volume", "create", "v", "--size", "4MiB")
	server, uris := serveNBD(t, c, "127.0.0.1:0", "v")
	// qemu-io kills itself, because it flushes when it exits.
	_ = exec.Command("qemu-io", "-f", "raw", "-t", "writeback", "-c", "write -P 0x42 0 4k", "-c", "sigraise 9", uris[0]).Run()
	if err := errors.Join(server.Kill(), c.Chunkds[0].Kill(), c.Chunkds[1].Kill(),
		c.Chunkds[0].Restart(), c.Chunkds[1].Restart(), c.WaitComplete(t.Context())); err != nil {
		t.Fatal(err)
	}
	_, uris = serveNBD(t, c, "127.0.0.1:0", "v", "--force")
	tool(t, "qemu-io", "-f", "raw", "-c", "read -P 0x42 0 4k", uris[0])
}

func TestNBDExportsChangeWithoutARestart(t *testing.T) {
	needTools(t, "nbdinfo", "qemu-io")
	c, dir := start(t, localcell.Options{Chunkds: 3}), t.TempDir()
	file, socket := filepath.Join(dir, "exports"), filepath.Join(dir, "s")
	list := func(text string) {
		check(t, os.WriteFile(file, []byte(text), 0o600))
	}
	await := func(name string, served bool) {
		eventually(t, "a change of export "+name, time.Minute, func() bool {
			return (exec.Command("nbdinfo", "--size", "nbd+unix:///"+name+"?socket="+socket).Run() == nil) == served
		})
	}
	strakeExits(t, c, 0, "volume", "create", "a", "--size", "1MiB")
	list("a\n")
	serveNBD(t, c, "unix:"+socket, "--exports", file)
	tool(t, "qemu-io", "-f", "raw", "-c", "write -P 7 0 4k", "nbd+unix:///a?socket="+socket)

	list("\ufeffb # not there yet\r\n")
	await("a", false)
	strakeExits(t, c, 0, "volume", "create", "b", "--size", "1MiB")
	await("b", true)
	eventually(t, "a dropped export is closed", time.Minute, func() bool {
		r, err := c.Run(t.Context(), "volume", "rename", "a", "c")
		return err == nil && r.Code == 0
	})
	list("b c")
	await("c", true)
	tool(t, "qemu-io", "-f", "raw", "-c", "read -P 7 0 4k", "nbd+unix:///c?socket="+socket)
}

func TestABadLineKeepsNoOtherNBDExportDown(t *testing.T) {
	needTools(t, "nbdinfo")
	c, dir := start(t, localcell.Options{Chunkds: 3}), t.TempDir()
	file, socket := filepath.Join(dir, "exports"), filepath.Join(dir, "s")
	served := func(name string) bool {
		return exec.Command("nbdinfo", "--size", "nbd+unix:///"+name+"?socket="+socket).Run() == nil
	}
	for _, name := range []string{"a", "held", "later"} {
		strakeExits(t, c, 0, "volume", "create", name, "--size", "1MiB")
	}
	holder, uris := serveNBD(t, c, "127.0.0.1:0", "gone", "held")
	if len(uris) != 1 || exec.Command("nbdinfo", "--size", strings.TrimSuffix(uris[0], "held")).Run() == nil {
		t.Errorf("of two volumes, one missing, it serves %q; want one, and no default export", uris)
	}
	const lines = "a@gone\nheld\nnot/a/valid/name!\na\n"
	check(t, os.WriteFile(file, []byte(lines), 0o600))
	serveNBD(t, c, "unix:"+socket, "--exports", file)
	if !served("a") {
		t.Error("a is not served")
	}
	check(t, os.WriteFile(file, []byte(lines+"later\n"), 0o600))
	check(t, holder.Stop())
	eventually(t, "the other exports are served", time.Minute, func() bool { return served("later") && served("held") })
	strakeExits(t, c, 1, "nbd", "serve", "gone", "a@gone", "--listen", "127.0.0.1:0")
}
