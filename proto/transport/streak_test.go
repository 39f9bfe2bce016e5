package transport

import "testing"

func TestAStreakSurvivesAFewCallsThatAreNotInline(t *testing.T) {
	// i is an inline call, and o is another one.
	for calls, parks := range map[string]bool{"iii": false, "iiii": true, "iiioi": false, "iiiioioooo": true, "iiiiooooo": false, "iiiioooooiii": false} {
		var c conn
		for _, kind := range calls {
			c.count(&Call{Inline: kind == 'i'})
		}
		if got := c.streak >= inlineStreak; got != parks {
			t.Errorf("after %s, the connection's goroutine parks: %v, want %v", calls, got, parks)
		}
	}
}
