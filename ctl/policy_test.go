package ctl

import (
	"encoding/json"
	"testing"

	"strake/client"
)

// toStore names a store that no test reaches, because the credentials do not exist.
const toStore = " --to s3://backup/cell --endpoint http://127.0.0.1:1 --s3-credentials /nowhere/s3"

func (c copyCell) policyOf(volume string) client.Policy {
	c.t.Helper()
	out, _ := c.do("policy ls -o json")
	var list struct{ Policies []client.Policy }
	must(c.t, json.Unmarshal([]byte(out), &list))
	for _, p := range list.Policies {
		if p.Volume == volume {
			return p
		}
	}
	c.t.Fatalf("%s has no policy: %s", volume, out)
	return client.Policy{}
}

func TestABackupPolicyCoversTagsAndCheckpointsUnlessToldOtherwise(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCopyCell(t)
		c.do("volume create one --size 1MiB")
		for _, want := range []struct {
			name, flags       string
			tags, checkpoints bool
		}{
			{"one", "--every 1h --keep 2", true, false},
			{"a/*", "--every 1h --keep 2", true, true},
			{"b/*", "--every 1h --keep 2 --tags=false", false, true},
			{"c/*", "--every 1h --keep 2 --checkpoints=false", true, false},
			{"d/*", "--checkpoints", false, true},
			{"e/*", "--evict-after 14d", false, false},
		} {
			c.do("policy set " + want.name + " --yes " + want.flags + toStore)
			if p := c.policyOf(want.name); p.Tags != want.tags || p.Checkpoints != want.checkpoints {
				t.Errorf("%s: got %+v", want.flags, p)
			}
		}
	})
}

func TestBackupsEndOnlyWithAConfirmation(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCopyCell(t)
		c.do("volume create vision/train-a --size 1MiB")
		c.do("policy set vision/train* --yes --every 1h --keep 2" + toStore)
		for _, name := range []string{"vision/train*", "vision/train-*", "vision/train-a"} {
			c.refuses("policy set "+name+" --every 1h --keep 5", "it would end the archives of snapshots")
		}
		c.refuses("policy set vision/train* --every 1h --keep 2"+toStore+".mistyped", "its backups would fail")
		c.do("volume rename train-a final --tenant vision")
		if p := c.policyOf("vision/final"); p.URL == "" || !p.Tags || p.Every == 0 {
			t.Errorf("after a rename, the policy is %+v", p)
		}
		c.do("policy set vision/llama --yes --checkpoints" + toStore)
		c.refuses("volume rename final llama --tenant vision", "its backups would end")
		c.do("policy set vision/final --every 1h --keep 5 --yes")
	})
}
