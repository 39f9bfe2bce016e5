package kubelet

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"testing"
)

// imageArchive writes images in the format of `docker save`.
type imageArchive struct {
	t        *testing.T
	tar      *tar.Writer
	manifest []map[string]any
}

const unprivileged = 65532

// writeImages writes the images that the manifests name, and debian:12 for the users' pods and the sandboxes. Those of strake have
// the tag "current", and also "next" with another version.
func writeImages(t *testing.T, path string) {
	file, err := os.Create(path)
	check(t, err)
	a := &imageArchive{t: t, tar: tar.NewWriter(file)}

	debian := a.add(a.read(filepath.Join(*built, "debian.tar")))
	a.image("debian:12", 0, []string{"sleep", "infinity"}, debian)
	for tag, name := range map[string]string{"current": "strake", "next": "strake-next"} {
		strake := a.programLayer(name, "strake")
		a.image("strake:"+tag, unprivileged, []string{"/strake"}, strake)
		a.image("strake-csi:"+tag, 0, []string{"/strake"}, debian, strake)
	}
	workloads := append(a.read(manifests+"/csi/controller.yaml"), a.read(manifests+"/csi/node.yaml")...)
	for _, match := range regexp.MustCompile(`image: (\S+/(csi-[a-z-]+):\S+)`).FindAllSubmatch(workloads, -1) {
		reference, name := string(match[1]), string(match[2])
		a.image(reference, 0, []string{"/" + name}, a.programLayer(name, name))
	}
	a.put(a.tar, "manifest.json", a.json(a.manifest))
	check(t, a.tar.Close())
	check(t, file.Close())
}

func (a *imageArchive) read(path string) []byte {
	data, err := os.ReadFile(path)
	check(a.t, err)
	return data
}

func (a *imageArchive) json(value any) []byte {
	data, err := json.Marshal(value)
	check(a.t, err)
	return data
}

func (a *imageArchive) put(to *tar.Writer, name string, data []byte) {
	check(a.t, to.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(data))}))
	_, err := to.Write(data)
	check(a.t, err)
}

// add stores a layer or a configuration under its digest, and returns that.
func (a *imageArchive) add(data []byte) string {
	digest := fmt.Sprintf("%x", sha256.Sum256(data))
	a.put(a.tar, digest, data)
	return digest
}

// programLayer adds a layer that has one program in its top directory.
func (a *imageArchive) programLayer(name, as string) string {
	var layer bytes.Buffer
	files := tar.NewWriter(&layer)
	a.put(files, as, a.read(program(name)))
	check(a.t, files.Close())
	return a.add(layer.Bytes())
}

func (a *imageArchive) image(reference string, user int, entrypoint []string, layers ...string) {
	var ids []string
	for _, layer := range layers {
		ids = append(ids, "sha256:"+layer)
	}
	config := a.add(a.json(map[string]any{
		"os":           "linux",
		"architecture": runtime.GOARCH,
		"rootfs":       map[string]any{"type": "layers", "diff_ids": ids},
		"config":       map[string]any{"User": fmt.Sprintf("%d:%d", user, user), "Entrypoint": entrypoint, "Env": []string{"PATH=/usr/sbin:/usr/bin"}},
	}))
	a.manifest = append(a.manifest, map[string]any{"Config": config, "RepoTags": []string{reference}, "Layers": layers})
}
