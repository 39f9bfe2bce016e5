// Package release provides the source of each release, which compatibility and
// upgrade tests compare the working tree with.
package release

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// Release numbers the releases in order.
type Release int

// The releases.
const (
	First   Release = iota // volumes, snapshots, tags and classes
	Interim                // writes version 8 of the metadata, and version 2 of the append log's records
	Second                 // adds datasets, checkpoints, archives, tenants, TLS, Python and C
	Third                  // 0.3.0: adds file systems, encrypted archives and RDMA
	Fourth                 // 0.4.0: adds standbys, shared locks and hard links
	Fifth                  // 0.5.0: adds block hashes and finalizing
	Sixth                  // 0.6.0: adds the index of samples, and quotas in file systems
)

// Commits has the commit of each release. CI takes the last one in this file for the latest.
var Commits = [...]string{
	First:   "646de282151af487b9e2b8cf9176d0bb6208fde9",
	Interim: "a7e1b7060e3f9ac5912b39909d533c4b129394d9",
	Second:  "c08c19aa0880ab6dd06a71c30cede8d75e24875b",
	Third:   "63a7a565708dcc84f550d0a539da708eed5ac5d8",
	Fourth:  "135497e687b3a2cd75dba904f11ce85be98152ea",
	Fifth:   "fdd62445ac6721c364a9f53cf1d460105756d46f",
	Sixth:   "af74584f37f96395f4508afec1b86c6c95411c8d",
}

// Latest is the most recent release.
const Latest = Release(len(Commits) - 1)

// OldestPeer is the oldest release whose programs can run beside those of the working tree. Of earlier
// releases, only the stored data is supported.
const OldestPeer = Sixth

// String returns the release's abbreviated commit.
func (r Release) String() string { return Commits[r][:7] }

// ErrNoHistory means that the release is not in this checkout, as in a shallow
// clone or a source archive.
var ErrNoHistory = errors.New("it is not in the git history here")

// Unpack extracts the revision that the upgrade tests in containers start from:
// STRAKE_E2E_PREVIOUS, or else the latest release.
func Unpack(ctx context.Context, root, dir string) (commit string, err error) {
	return Extract(ctx, root, cmp.Or(os.Getenv("STRAKE_E2E_PREVIOUS"), Commits[Latest]), dir)
}

// Extract copies a revision from the repository at root into dir, and returns its
// full commit hash.
func Extract(ctx context.Context, root, revision, dir string) (commit string, err error) {
	out, err := exec.CommandContext(ctx, "git", "-C", root, "rev-parse", "--verify", revision+"^{commit}").Output()
	if err != nil {
		return "", fmt.Errorf("find release %s: %w: %v", revision, ErrNoHistory, err)
	}
	commit = strings.TrimSpace(string(out))
	archive, err := exec.CommandContext(ctx, "git", "-C", root, "archive", commit).Output()
	if err != nil {
		return "", fmt.Errorf("archive release %s: %w", commit, err)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	extract := exec.CommandContext(ctx, "tar", "-x", "-C", dir)
	extract.Stdin = bytes.NewReader(archive)
	if out, err := extract.CombinedOutput(); err != nil {
		return "", fmt.Errorf("extract release %s: %w: %s", commit, err, out)
	}
	return commit, nil
}
