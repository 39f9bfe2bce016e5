package guest

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

var (
	//go:embed init.sh
	initScript []byte
	//go:embed steps.sh
	stepsScript []byte
)

// Image is a kernel and an initramfs.
type Image struct {
	kernel, initramfs string
}

// NewImage combines the output of build.sh in cache with a static strake binary. It
// keeps its files in dir.
func NewImage(ctx context.Context, cache, binary, dir string) (Image, error) {
	image := Image{kernel: filepath.Join(cache, "kernel"), initramfs: filepath.Join(dir, "initramfs")}
	out, err := os.Create(image.initramfs)
	if err != nil {
		return image, err
	}
	defer out.Close()
	// The kernel unpacks concatenated archives one over the other.
	for _, name := range []string{"base.cpio", "fio.cpio", "files.cpio", "systemd.cpio"} {
		if err := appendFile(out, filepath.Join(cache, name)); err != nil {
			return image, err
		}
	}
	program, err := os.ReadFile(binary)
	if err != nil {
		return image, err
	}
	if err := appendOverlay(ctx, out, dir, map[string][]byte{"init": initScript, "steps.sh": stepsScript, "usr/bin/strake": program}); err != nil {
		return image, err
	}
	return image, out.Close()
}

// With returns a copy of the image that has more static programs. It keeps its files in dir.
func (i Image) With(ctx context.Context, dir string, programs ...string) (Image, error) {
	files := map[string][]byte{}
	for _, path := range programs {
		program, err := os.ReadFile(path)
		if err != nil {
			return i, err
		}
		files["usr/bin/"+filepath.Base(path)] = program
	}
	image := Image{kernel: i.kernel, initramfs: filepath.Join(dir, "initramfs")}
	out, err := os.Create(image.initramfs)
	if err != nil {
		return image, err
	}
	return image, errors.Join(appendFile(out, i.initramfs), appendOverlay(ctx, out, dir, files), out.Close())
}

func appendFile(out io.Writer, path string) error {
	in, err := os.Open(path)
	if err != nil {
		return err
	}
	defer in.Close()
	_, err = io.Copy(out, in)
	return err
}

func appendOverlay(ctx context.Context, out io.Writer, dir string, files map[string][]byte) error {
	dir = filepath.Join(dir, "overlay")
	if err := os.MkdirAll(filepath.Join(dir, "usr/bin"), 0o755); err != nil {
		return err
	}
	var names, stderr strings.Builder
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o755); err != nil {
			return err
		}
		fmt.Fprintln(&names, name)
	}
	cpio := exec.CommandContext(ctx, "cpio", "-o", "-H", "newc", "-R", "0:0", "--quiet")
	cpio.Dir, cpio.Stdin, cpio.Stdout, cpio.Stderr = dir, strings.NewReader(names.String()), out, &stderr
	if err := cpio.Run(); err != nil {
		return fmt.Errorf("cpio: %w: %s", err, &stderr)
	}
	return nil
}
