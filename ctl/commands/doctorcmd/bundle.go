package doctorcmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/ctl/cli"
	"strake/ctl/doctor"
	"strake/internal/errs"
	"strake/internal/layout"
)

// cellCommands are the commands whose output describes the cell. None changes it or prints a secret.
var cellCommands = []string{"server ls", "events --most 500", "rebuild status", "rebalance status", "scrub status", "class ls",
	"reserve ls", "slo", "top --rounds 1", "volume ls", "tenant ls", "policy ls", "audit --most 1000"}

// hostFiles describe the machine. The kernel's command line is left out: it can hold passwords.
var hostFiles = []string{"/etc/os-release", "/proc/version", "/proc/uptime", "/proc/loadavg", "/proc/meminfo", "/proc/cpuinfo", "/proc/modules",
	"/proc/self/mountinfo", "/proc/diskstats", "/proc/net/dev", "/proc/net/snmp", "/proc/net/netstat", "/proc/pressure/cpu", "/proc/pressure/io", "/proc/pressure/memory"}

type bundleOptions struct {
	options
	logs  []string
	since time.Duration
}

func (a *app) bundleCommand() *cobra.Command {
	var o bundleOptions
	c := &cobra.Command{
		Use: "bundle [FILE]", Short: "collect this machine's and the cell's diagnostics in one archive", Args: cobra.MaximumNArgs(1),
		Long: `Write a tar.gz with the findings of strake doctor, the configuration, the daemons' logs and
metrics, facts about the machine, and the state of the cell. What cannot be collected is listed
in its manifest.json. FILE defaults to strake-support-HOST-TIME.tar.gz; - is standard output.

It holds no volume data, keys or environment variables, and secrets that were logged are masked.
It does hold the names of hosts, users, tenants, volumes and buckets.

The masks cover join tokens, private keys, NVMe secrets, AWS key IDs, passwords in URLs,
authorization headers, and settings whose names end in a word such as secret, password or
token. Any other secret that a program logs without a label stays.`,
		Example: "  strake support bundle\n  strake support bundle case-17.tar.gz --since 3d --log /var/log/chunkd.log",
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.since <= 0 {
				return cli.Usagef("--since %v: must be positive", o.since)
			}
			host, _ := os.Hostname()
			name := "strake-support-" + strings.ReplaceAll(host, "/", "-") + "-" + time.Now().UTC().Format("20060102T150405Z")
			return a.bundle(cmd, o, name, append(args, name+".tar.gz")[0])
		},
	}
	o.add(c)
	c.Flags().StringArrayVar(&o.logs, "log", nil, "also include the end of this log file; may be repeated")
	c.Flags().DurationVar(&o.since, "since", 24*time.Hour, "how far back to read the systemd journal")
	return c
}

func (a *app) bundle(cmd *cobra.Command, o bundleOptions, name, path string) error {
	logs, err := logItems(o.logs)
	if err != nil {
		return err
	}
	if _, err := o.named(); err != nil {
		return err
	}
	if err := a.checkTarget(path); err != nil {
		return err
	}
	a.Infof("checking this machine")
	e, r, err := a.examine(cmd, o.options)
	if err != nil {
		return err
	}
	var archive bytes.Buffer // so that a command that is killed leaves no partial file
	items := slices.Concat(a.reportItems(cmd, e, r), a.machineItems(e, o.since), logs)
	manifest, err := doctor.WriteBundle(cmd.Context(), &archive, doctor.Bundle{Name: name, Version: a.Program.Version, Items: items,
		Redactor: doctor.NewRedactor(os.Environ()), Progress: func(item string) { a.Infof("collecting %s", item) }})
	if err != nil {
		return err
	}
	if path == "-" {
		_, err = archive.WriteTo(a.Out)
		return errs.As(err, errs.Unavailable, "write the bundle")
	}
	if err := save(path, archive.Bytes()); err != nil {
		return err
	}
	return a.Print(map[string]any{"file": path, "files": manifest.Files, "missing": manifest.Missing}, func(w io.Writer) {
		for _, m := range manifest.Missing {
			first, _, _ := strings.Cut(m.Reason, "\n")
			fmt.Fprintf(w, "not collected: %s: %s\n", m.Name, printable(first))
		}
		fmt.Fprintf(w, "wrote %s with %s; it names hosts, users, tenants and volumes, so read it before you share it\n",
			path, layout.CountText(len(manifest.Files), "file", "files"))
	})
}

// checkTarget rejects an unusable path for the archive before any work is done.
func (a *app) checkTarget(path string) error {
	switch {
	case path == "-" && a.OnTerminal():
		return cli.Usagef("standard output is a terminal: redirect it, or name a file")
	case path == "-":
		return nil
	case slices.Contains([]string{".zip", ".7z", ".xz", ".zst", ".bz2"}, strings.ToLower(filepath.Ext(path))):
		return cli.Usagef("%s: a bundle is a tar.gz, so end its name in .tar.gz", path)
	}
	if err := save(path, nil); err != nil {
		return err
	}
	return errs.As(os.Remove(path), errs.Unavailable, "create %s", path)
}

// save writes a new file that only its owner can read, and removes it after an error.
func save(path string, content []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return errs.New(errs.AlreadyExists, "create "+path, "it exists").WithHint("name a new file")
	} else if err != nil {
		return errs.New(errs.InvalidArgument, "", "%v", err).WithHint("name a file in a directory that you can write to")
	}
	_, err = f.Write(content)
	if err = errors.Join(err, f.Close()); err != nil {
		_ = os.Remove(path)
	}
	return errs.As(err, errs.Unavailable, "write the bundle")
}

// logItems reads the logs at once, so that a wrong name is refused before any work is done.
func logItems(paths []string) (items []doctor.BundleItem, err error) {
	for i, path := range paths {
		text, err := doctor.ReadLog(path)
		if err != nil {
			return nil, err
		}
		items = append(items, doctor.FixedItem(fmt.Sprintf("logs/%d-%s.txt", i+1, filepath.Base(path)), text))
	}
	return items, nil
}

// reportItems are the findings, and the output of other commands.
func (a *app) reportItems(cmd *cobra.Command, e *doctor.Exam, r report) []doctor.BundleItem {
	var text bytes.Buffer
	r.text(&text)
	items := []doctor.BundleItem{doctor.FixedItem("doctor.txt", text.Bytes()),
		{Name: "doctor.json", Collect: func(context.Context) ([]byte, error) { return json.Marshal(r) }},
		a.commandItem(cmd, "", "version"), a.commandItem(cmd, "", "config show")}
	skip := func(reason string) []doctor.BundleItem {
		return append(items, doctor.BundleItem{Name: "cell/", Collect: func(context.Context) ([]byte, error) { return nil, errors.New(reason) }})
	}
	if !e.Cell.Answers() { // each command would wait for the cell until it timed out
		return skip("the cell was not asked or does not answer; see doctor.txt")
	}
	items = append(items, a.commandItem(cmd, "cell/", "status"))
	if e.Cell.Leader != nil {
		return skip("the cell has no leader")
	}
	for _, line := range cellCommands {
		items = append(items, a.commandItem(cmd, "cell/", line))
	}
	return items
}

// commandItem is the JSON output of a command that is run with this command's global flags.
func (a *app) commandItem(cmd *cobra.Command, dir, line string) doctor.BundleItem {
	args := append(strings.Fields(line), "-o", "json")
	for _, name := range []string{"cell", "config", "credentials", "trusted-fabric", "rdma", "rdma-device", "rdma-memory", "rdma-pkey"} {
		if f := cmd.Flags().Lookup(name); f.Changed {
			args = append(args, "--"+name+"="+f.Value.String())
		}
	}
	verb, _, _ := strings.Cut(line, " --")
	return doctor.BundleItem{Name: dir + strings.ReplaceAll(verb, " ", "-") + ".json", Collect: func(context.Context) ([]byte, error) {
		var out, bad bytes.Buffer
		if a.Program.Main(args, &out, &bad) == 0 || out.Len() > 0 { // status exits with the cell's health
			return out.Bytes(), nil
		}
		var failure errs.JSON
		lines := strings.Split(strings.TrimSpace(bad.String()), "\n")
		if json.Unmarshal([]byte(lines[len(lines)-1]), &failure) != nil {
			failure.Error.Message = bad.String()
		}
		return nil, errors.New(failure.Error.Message)
	}}
}

// machineItems are facts about the machine, and its daemons' metrics and logs.
func (a *app) machineItems(e *doctor.Exam, since time.Duration) (items []doctor.BundleItem) {
	for _, path := range hostFiles {
		items = append(items, doctor.BundleItem{Name: "host/" + strings.ReplaceAll(path[1:], "/", "-") + ".txt",
			Collect: func(context.Context) ([]byte, error) { return os.ReadFile(e.Root + path) }})
	}
	policy, _ := a.policy() // the doctor's findings already report the error
	for i, s := range e.Services {
		if s.Metrics != "" {
			items = append(items, doctor.ReadMetrics(fmt.Sprintf("metrics/%d-%s.txt", i+1, s.Role), s.Metrics, policy, s.Insecure))
		}
	}
	return append(items, doctor.ReadJournal("logs/strake.txt", since, "--unit=strake-*"), doctor.ReadJournal("logs/kernel.txt", since, "--priority=warning", "_TRANSPORT=kernel"))
}
