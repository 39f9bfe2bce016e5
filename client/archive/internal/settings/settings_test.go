package settings

import (
	"encoding/json"
	"testing"
)

func FuzzSettings(f *testing.F) {
	f.Add([]byte(`{"volume":{"k":4,"m":2},"tenant":{"classes":["a"]},"policies":[{"volume":"*/*"}]}`))
	f.Fuzz(func(t *testing.T, p []byte) {
		if _, err := json.Marshal(Decode(p)); err != nil {
			t.Error(err)
		}
	})
}
