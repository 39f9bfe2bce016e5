package tarzip

import "regexp"

var (
	suffix = regexp.MustCompile(`(?i)\.(tar(\.(gz|zstd?|bz2|xz|lz4?|lzma|br|z))?|tgz|tzst|tbz2?|txz|zip)$`)
	// Paths in datasets depend on this list, so never add a suffix that an earlier release could already
	// import.
	trimmed = regexp.MustCompile(`(?i)\.(tar(\.(gz|zstd?|bz2|xz))?|tgz|tzst|tbz2|txz|zip)$`)
	// PyTorch's checkpoints are often named like this, although they are not tar files.
	model = regexp.MustCompile(`(?i)\.(pth?|ckpt)\.tar$`)
)

// Match reports whether a name says that its file is an archive.
func Match(name string) bool { return suffix.MatchString(name) && !model.MatchString(name) }

// Trim returns a name without the usual suffix of an archive.
func Trim(name string) string { return trimmed.ReplaceAllString(name, "") }
