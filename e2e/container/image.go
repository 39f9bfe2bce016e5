package container

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"strake/e2e/release"
	"strake/internal/discovery/etcdtest"
)

// Images names the container images of a cell.
type Images struct {
	Strake string // the command, as /strake
	Etcd   string // as /etcd
	Loader string // the workload, as /loader
}

// Build builds the images from the working tree. dir is a scratch directory.
func (e *Engine) Build(ctx context.Context, dir string) (Images, error) {
	root, err := moduleRoot()
	if err != nil {
		return Images{}, err
	}
	images := Images{Strake: e.prefix + "-strake:now", Etcd: e.prefix + "-etcd:now", Loader: e.prefix + "-loader:now"}
	recipe := filepath.Join(root, "deploy", "image", "Dockerfile")
	if err := e.buildTree(ctx, root, recipe, filepath.Join(dir, "now"), images); err != nil {
		return images, err
	}
	etcd := filepath.Join(dir, "etcd")
	for name, build := range map[string]func(context.Context) (string, error){"etcd": etcdtest.Binary, "etcdctl": etcdtest.Etcdctl} {
		binary, err := build(ctx)
		if err == nil {
			err = copyFile(binary, filepath.Join(etcd, name))
		}
		if err != nil {
			return images, err
		}
	}
	return images, e.imageFrom(ctx, etcd, images.Etcd, filepath.Join(root, "deploy", "etcd", "Dockerfile"))
}

// ErrNoPrevious means that the last release is not in this checkout's history.
var ErrNoPrevious = release.ErrNoHistory

// BuildPrevious builds the strake and workload images from the last release (see
// package release) and returns its commit. It fails with ErrNoPrevious or a build error.
func (e *Engine) BuildPrevious(ctx context.Context, dir string) (images Images, commit string, err error) {
	root, err := moduleRoot()
	if err != nil {
		return images, "", err
	}
	tree := filepath.Join(dir, "previous-tree")
	if commit, err = release.Unpack(ctx, root, tree); err != nil {
		return images, "", err
	}
	images = Images{Strake: e.prefix + "-strake:previous", Loader: e.prefix + "-loader:previous"}
	recipe := filepath.Join(root, "deploy", "image", "Dockerfile")
	return images, commit, e.buildTree(ctx, tree, recipe, filepath.Join(dir, "previous"), images)
}

// buildTree builds the strake and workload images from a source tree.
func (e *Engine) buildTree(ctx context.Context, tree, recipe, dir string, images Images) error {
	strake, loader := filepath.Join(dir, "strake"), filepath.Join(dir, "loader")
	if err := goBuild(ctx, tree, filepath.Join(strake, "strake"), "./cmd/strake"); err != nil {
		return err
	}
	if err := e.imageFrom(ctx, strake, images.Strake, recipe); err != nil {
		return err
	}
	if err := goBuild(ctx, tree, filepath.Join(loader, "loader"), "./e2e/loader"); err != nil {
		return err
	}
	return e.image(ctx, loader, images.Loader, "FROM scratch\nCOPY loader /loader\nUSER 65532:65532\nENTRYPOINT [\"/loader\"]\n")
}

func goBuild(ctx context.Context, tree, binary, pkg string) error {
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-ldflags", "-s -w", "-o", binary, pkg)
	cmd.Dir, cmd.Env = tree, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", pkg, err, out)
	}
	return nil
}

// imageFrom builds an image from dir, using the Dockerfile at the path recipe.
func (e *Engine) imageFrom(ctx context.Context, dir, image, recipe string) error {
	b, err := os.ReadFile(recipe)
	if err != nil {
		return err
	}
	return e.image(ctx, dir, image, string(b))
}

// image builds an image from the Dockerfile text in recipe. The build context is dir, to which
// it adds an empty directory.
func (e *Engine) image(ctx context.Context, dir, image, recipe string) error {
	if err := os.MkdirAll(filepath.Join(dir, "empty"), 0o755); err != nil {
		return err
	}
	path := filepath.Join(dir, "Dockerfile")
	if err := os.WriteFile(path, []byte(recipe), 0o644); err != nil {
		return err
	}
	args := append([]string{"build", "-q", "-t", image, "-f", path}, e.label()...)
	_, err := e.docker(ctx, append(args, dir)...)
	return err
}

func copyFile(from, to string) error {
	b, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	return os.WriteFile(to, b, 0o755)
}

// moduleRoot returns the directory of strake's go.mod, searching upwards from the working directory.
func moduleRoot() (string, error) {
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}").Output()
	return strings.TrimSpace(string(out)), err
}
