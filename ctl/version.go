package ctl

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"strake/chunkd/format"
	"strake/chunkd/store"
	"strake/client/archive"
	"strake/client/checkpoint"
	"strake/client/dataset"
	"strake/ctl/cli"
	"strake/files"
	"strake/internal/layout"
	adapter "strake/internal/network/rdma/verbs"
	"strake/internal/version"
	"strake/meta/backup"
	"strake/meta/replica/logstore"
	"strake/meta/state"
	"strake/node/agent"
	wire "strake/proto/agent"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/stripe"
)

func versionCommands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{{
		Use: "version", Short: "print the version", Args: cli.ExactArgs(0), Example: "  strake version",
		RunE: func(*cobra.Command, []string) error {
			info, _ := debug.ReadBuildInfo()
			v := build{Version: version.Release, Go: runtime.Version(), Commit: cmp.Or(Commit, recordedCommit(info)), Formats: formats(), RDMA: adapter.Built}
			line := strings.TrimSpace("strake "+v.Version+" "+v.Commit) + " " + v.Go
			if v.RDMA {
				line += " with RDMA"
			}
			return a.Print(v, func(w io.Writer) { fmt.Fprintln(w, line) })
		},
	}}
}

// pseudoVersion matches the end of a module version that names a commit.
var pseudoVersion = regexp.MustCompile(`[.-][0-9]{14}-([0-9a-f]{12})(\+|$)`)

// recordedCommit returns the commit that the go command recorded in a binary: from the
// checkout, or from the version of a downloaded module. It is empty after a build with
// -buildvcs=false or outside a repository.
func recordedCommit(info *debug.BuildInfo) string {
	if info == nil {
		return ""
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			return s.Value
		}
	}
	module := &info.Main
	if module.Replace != nil {
		module = module.Replace
	}
	if m := pseudoVersion.FindStringSubmatch(module.Version); m != nil {
		return m[1]
	}
	return ""
}

// build describes this binary.
type build struct {
	Version string         `json:"version"`
	Go      string         `json:"go"`
	Commit  string         `json:"commit"`
	Formats map[string]int `json:"formats"` // the version of each format that the binary writes
	RDMA    bool           `json:"rdma,omitempty"`
}

// formats returns the version of every format that this program writes. Two builds with the same versions can
// read each other's data.
func formats() map[string]int {
	return map[string]int{
		"checkpoint-manifest": checkpoint.Version, "frame": frame.Version, "wire": pb.WireVersion, "stripe-header": stripe.Version, "command": state.Version, "snapshot": state.Version,
		"map-page": layout.MapPageVersion, "map-root": layout.MapRootVersion, "backup": backup.Version, "raft-log": logstore.Version,
		"agent-protocol": wire.Version, "node-cache": agent.CacheVersion, "dataset-index": dataset.FormatVersion, "archive": archive.FormatVersion, "file-system": files.FormatVersion,
		"sample-index": dataset.SampleIndexVersion,
		"index":        store.IndexVersion, "superblock": format.SuperblockVersion, "shard-record": format.ShardVersion, "shard-mark": format.MarkVersion, "log-record": format.LogVersion,
	}
}

// Commit is set by the build (-ldflags "-X strake/ctl.Commit=..."). If it is empty, the commit that Go
// recorded is used, if there is one.
var Commit string
