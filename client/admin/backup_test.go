package admin

import (
	"bytes"
	"crypto/sha256"
	"slices"
	"testing"

	"strake/internal/errs"
)

func TestABackupIsVerifiedHoweverItIsSplit(t *testing.T) {
	body := bytes.Repeat([]byte("metadata"), 20)
	sum := sha256.Sum256(body)
	good := slices.Concat(body, sum[:])
	corrupt := slices.Clone(good)
	corrupt[3] ^= 1
	for name, test := range map[string]struct {
		stream []byte
		want   errs.Kind
	}{
		"intact": {good, errs.OK}, "corrupt": {corrupt, errs.Corrupt}, "truncated": {good[:len(good)-1], errs.Corrupt}, "empty": {nil, errs.Corrupt},
	} {
		for _, size := range []int{1, 31, 32, 33, 1000} {
			var out bytes.Buffer
			w := &checksumWriter{to: &out, sum: sha256.New()}
			for part := range slices.Chunk(test.stream, size) {
				if err := w.write(part); err != nil {
					t.Fatal(err)
				}
			}
			if err := w.end(); errs.KindOf(err) != test.want || !bytes.Equal(out.Bytes(), test.stream) {
				t.Errorf("%s, in parts of %d: %v after %d bytes", name, size, err, out.Len())
			}
		}
	}
}
