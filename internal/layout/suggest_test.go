package layout

import (
	"strings"
	"testing"
)

func TestARefusedNameSuggestsAValidOne(t *testing.T) {
	for name, want := range map[string]string{
		"Qwen2.5-7B@v1": "qwen2.5-7b@v1", "ml/My Data@V 2": "ml/my-data@v-2", "Qwen/Qwen2.5": "qwen-qwen2.5", "a/b/c@x": "a-b-c@x",
		"imagenet:v1": "imagenet@v1", " _raw\n": "raw", strings.Repeat("x", 70): strings.Repeat("x", 63), "猫": "", "a@": "", "": "",
	} {
		_, err := ParseVolumeName(name)
		if _, got, _ := strings.Cut(err.Error(), "a valid name is "); got != want {
			t.Errorf("%q: got %q, want %q", name, got, want)
		}
	}
}
