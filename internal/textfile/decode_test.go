package textfile

import (
	"bytes"
	"testing"
	"unicode/utf16"
	"unicode/utf8"
)

func FuzzDecode(f *testing.F) {
	for _, file := range []string{"", "a", "größe \U0001F600\r\n", "\ufeffa", "\xff\xfea", "\xfe\xff\xd8\x3d", "Latin-1: \xf6"} {
		f.Add([]byte(file))
	}
	f.Fuzz(func(t *testing.T, file []byte) {
		Decode(file) // No input makes it panic.
		if got := Decode(append([]byte("\ufeff"), file...)); !bytes.Equal(got, file) {
			t.Errorf("%q after a byte order mark: got %q", file, got)
		}
		wide := []byte{0xff, 0xfe}
		for _, unit := range utf16.Encode([]rune(string(file))) {
			wide = append(wide, byte(unit), byte(unit>>8))
		}
		if got := Decode(wide); utf8.Valid(file) && !bytes.Equal(got, file) {
			t.Errorf("%q in UTF-16: got %q", file, got)
		}
	})
}
