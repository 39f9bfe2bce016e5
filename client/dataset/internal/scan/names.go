package scan

import (
	"path"
	"regexp"
	"strings"

	"strake/client/dataset/internal/packed"
)

// shardNumber ends the names that Apache Beam and TensorFlow give to the parts of a file.
var shardNumber = regexp.MustCompile(`-\d+-of-\d+$`)

// Suffix returns a name's extension in lower case, without the number of a shard.
func Suffix(name string) string {
	suffix := strings.ToLower(path.Ext(name))
	if strings.Contains(suffix, "-of-") {
		return shardNumber.ReplaceAllString(suffix, "")
	}
	return suffix
}

// KindOf returns the kind of file that a name indicates. It ignores a compression suffix.
func KindOf(name string) Kind {
	name, _ = packed.PlainName(name)
	if strings.HasPrefix(path.Base(name), "._") { // macOS keeps a file's attributes under such a name.
		return None
	}
	switch Suffix(name) {
	case ".tar":
		return Tar
	case ".jsonl", ".ndjson", ".jsonlines":
		return JSONLines
	case ".txt", ".text":
		return Text
	case ".json":
		return JSON
	}
	return None
}

// IsHidden reports whether a path, or a directory above it, starts with a dot.
func IsHidden(name string) bool { return strings.HasPrefix(name, ".") || strings.Contains(name, "/.") }

// IsMetadata reports whether a file's name shows that it describes data, and holds none.
// docs/guides/samples.md lists these names.
func IsMetadata(name string) bool {
	name = strings.ToLower(path.Base(name))
	switch name {
	case "dataset_info.json", "dataset_infos.json", "dataset_dict.json", "index.json", "citation.cff", "_success", "thumbs.db", "desktop.ini":
		return true
	}
	switch suffix := path.Ext(name); suffix {
	case ".md5", ".sha256":
		return true
	case "", ".md", ".rst", ".txt":
		switch strings.TrimSuffix(name, suffix) {
		case "readme", "license", "licence", "copying", "notice", "changelog", "md5sums", "sha256sums":
			return true
		}
	}
	return false
}
