package textfile

import (
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode removes a file's byte order mark, and converts the file to UTF-8 if the mark says that it is
// UTF-16, which Windows tools write. A file without a mark stays as it is.
func Decode(file []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), file) // The decoder replaces invalid UTF-16, and never fails.
	return text
}
