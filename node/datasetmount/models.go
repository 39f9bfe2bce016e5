package datasetmount

import (
	"context"
	"path"
	"strings"
	"time"

	"strake/client/dataset"
	"strake/files/fusemount"
)

// maxModelEntries bounds the search for model files. A larger tree counts as training data.
const maxModelEntries = 10_000

// mostlyModels reports whether model files make up most of the view's bytes. Programs mmap such files and
// touch all of their pages. File size alone is not a useful signal, because token files are large too but
// are read at random. The answer only tunes the mount, so it is false after an error.
func (v view) mostlyModels(timeout time.Duration) bool {
	if v.top.Files > maxModelEntries {
		return false
	}
	ctx, cancel := fusemount.WithTimeout(context.Background(), timeout)
	defer cancel()
	// These hold sizes by ID. In Hugging Face's cache, a file's real name appears only on the links to it.
	all, models := map[uint64]int64{}, map[uint64]int64{}
	entries := 0
	for pending := []dataset.Entry{v.top}; len(pending) > 0; pending = pending[1:] {
		for e, err := range v.data.List(ctx, pending[0], 0) {
			entries++
			if err != nil || entries > maxModelEntries {
				return false
			}
			if e.Mode.IsDir() {
				pending = append(pending, e)
				continue
			}
			file := e
			if e.Target != "" {
				file, _ = v.data.Resolve(ctx, e.Name) // A dangling link has no bytes.
			}
			all[file.ID] = file.Size
			if isModelFile(e.Name) {
				models[file.ID] = file.Size
			}
		}
	}
	return 2*total(models) > total(all)
}

func isModelFile(name string) bool {
	name = strings.ToLower(path.Base(name))
	switch path.Ext(name) {
	case ".safetensors", ".gguf", ".onnx", ".ckpt":
		return true
	case ".bin", ".pt", ".pth", ".h5", ".msgpack": // Training data has these endings too.
		return strings.Contains(name, "model") || strings.HasPrefix(name, "consolidated")
	}
	return false
}

func total(sizes map[uint64]int64) (sum int64) {
	for _, size := range sizes {
		sum += size
	}
	return sum
}
