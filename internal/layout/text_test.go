package layout

import "testing"

func TestWordsAgreeWithTheirNumber(t *testing.T) {
	for n, want := range []string{"0 shards are", "1 shard is", "2 shards are"} {
		if got := CountText(n, "shard is", "shards are"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
