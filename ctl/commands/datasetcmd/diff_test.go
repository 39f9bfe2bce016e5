package datasetcmd

import (
	"encoding/json"
	"testing"
)

func TestDiffListsAndCountsChanges(t *testing.T) {
	setUp(t, nil)
	shell(t, makeSource+`rm src/weights; echo purr > src/train/cat/1.jpg; touch src/new src/train/dog/1.jpg; strake dataset import ds@v2 src`)
	for script, want := range map[string]string{
		"ds@v1 strake://ds@v2 2>&1":      "added    new\nchanged  train/cat/1.jpg\nremoved  weights\n1 added, 1 removed, 1 changed\n",
		"ds@v1 ds@v1 2>&1":               "ds@v1 and ds@v1 hold the same files\n",
		"ds@v1 ds@v9 -o json || echo $?": "1\n",
		"ds@v1 v2 || echo $?":            "2\n",
	} {
		if got := shell(t, "strake dataset diff "+script); got != want {
			t.Errorf("diff %s: got %q, want %q", script, got, want)
		}
	}
	for to, each := range map[string]int{"ds@v1": 0, "ds@v2": 1} {
		var got struct {
			Changes                 []change
			Added, Removed, Changed int
		}
		must(t, json.Unmarshal([]byte(shell(t, "strake dataset diff -o json ds@v1 "+to)), &got))
		if len(got.Changes) != 3*each || got.Added != each || got.Removed != each || got.Changed != each {
			t.Errorf("diff with %s: got %+v, want %d of each kind", to, got, each)
		}
	}
}
