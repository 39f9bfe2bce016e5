package replica

import (
	"testing"

	"strake/internal/errs"
	"strake/internal/vfs/memfs"
	"strake/meta/replica/smallfile"
)

// Fields that this program does not know must not be lost when a file is rewritten, so such a file is refused.
func TestSmallFilesFromANewerVersionAreRefused(t *testing.T) {
	for _, body := range []string{`{"Member":"1","Votes":3}`, `{"Member":"1"}{}`, `[]`} {
		fs := memfs.New(memfs.Options{})
		if err := smallfile.Write(fs, markerFile, []byte(body)); err != nil {
			t.Fatal(err)
		}
		if m, err := readMarker(fs); errs.KindOf(err) != errs.Version {
			t.Errorf("a marker %s: got %+v, %v", body, m, err)
		}
	}
	fs := memfs.New(memfs.Options{})
	if err := smallfile.Write(fs, "meta", []byte(`{"Files":[1],"Stable":{},"Learners":2}`)); err != nil {
		t.Fatal(err)
	}
	if _, err := openStable(fs, "meta"); errs.KindOf(err) != errs.Version {
		t.Errorf("a list of files: %v", err)
	}
}
