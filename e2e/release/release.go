// Package release provides the source of the last release, which compatibility
// and upgrade tests compare the working tree with.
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

// Commit is the last release. Set STRAKE_E2E_PREVIOUS to test against another revision.
const Commit = "646de282151af487b9e2b8cf9176d0bb6208fde9"

// ErrNoHistory means that the release is not in this checkout, as in a shallow
// clone or a source archive.
var ErrNoHistory = errors.New("it is not in the git history here")

// Unpack extracts the release from the repository at root into dir, and returns
// its full commit hash.
func Unpack(ctx context.Context, root, dir string) (commit string, err error) {
	revision := cmp.Or(os.Getenv("STRAKE_E2E_PREVIOUS"), Commit)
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
