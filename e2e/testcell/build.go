package testcell

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// Build builds the strake command into dir. The binary is static, unless this program was built with the race
// detector, in which case the binary has the detector too.
func Build(ctx context.Context, dir string) (binary string, err error) {
	root, err := moduleRoot()
	if err != nil {
		return "", err
	}
	binary = filepath.Join(dir, "strake")
	cmd := exec.CommandContext(ctx, "go", "build", "-o", binary, "./cmd/strake")
	cmd.Dir, cmd.Env = root, append(os.Environ(), "CGO_ENABLED=0")
	if raceEnabled {
		cmd.Args = []string{"go", "build", "-race", "-o", binary, "./cmd/strake"}
		cmd.Env = append(os.Environ(), "CGO_ENABLED=1")
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build strake: %w\n%s", err, out)
	}
	return binary, nil
}

// moduleRoot returns the nearest directory with a go.mod, searching upwards from the working directory.
func moduleRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; ; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
		if dir == filepath.Dir(dir) {
			return "", errors.New("no go.mod above the working directory")
		}
	}
}
