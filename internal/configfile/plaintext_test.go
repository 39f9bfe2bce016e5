package configfile

import "testing"

func TestPlainTextIsTheSameHoweverAnEditorSavedIt(t *testing.T) {
	for saved, want := range map[string]string{
		"": "", "a": "a", "\ufeff": "", "\xff\xfe": "",
		"\ufeffgröße\r\nb\rc\n":               "größe\nb\nc\n",
		"\xff\xfe\xf6\x00\r\x00\n\x00":        "ö\n",
		"\xfe\xff\x00\xf6\xd8\x3d\xde\x00":    "ö\U0001F600",
		"\xff\xfe\x3d\xd8a\x00":               "\uFFFDa",
		"Latin-1: \xf6":                       "Latin-1: \xf6",
		"\ufeffLatin-1 after a mark: \xf6":    "Latin-1 after a mark: \xf6",
		"a mark in the middle \ufeff remains": "a mark in the middle \ufeff remains",
	} {
		if got := PlainText([]byte(saved)); got != want {
			t.Errorf("%q: got %q, want %q", saved, got, want)
		}
	}
}
