package qos

import "testing"

func TestAJobHasOneIDInItsTenantOnly(t *testing.T) {
	id := JobOf("acme", "run-7")
	if want := JobID(0x8b26663191dd3400); id != want {
		t.Errorf("got %#x, want the frozen %#x", id, want)
	}
	if JobOf("acme", "acme/run-7") != id || JobOf("", "run-7") != JobOf("default", "run-7") || JobOf("acme", "") != 0 {
		t.Error("two spellings of a job have different IDs")
	}
	if JobOf("other", "run-7") == id || JobOf("other", "acme/run-7") == id {
		t.Error("another tenant can name the job")
	}
}
