package s3input

import (
	"context"
	"iter"
	"strings"

	"strake/client/s3"
)

// hadoopMarker ends the key of an empty object that stands for a directory.
const hadoopMarker = "_$folder$"

// objects lists the tree, with every kind of directory marker renamed to DIR/. The other kinds
// are empty objects named DIR_$folder$, or DIR if there are objects below DIR/.
func (t *tree) objects(ctx context.Context) iter.Seq2[s3.Object, error] {
	return func(yield func(s3.Object, error) bool) {
		var previous s3.Object
		for o, err := range t.bucket.List(ctx, t.prefix, true) {
			if err != nil {
				yield(o, err)
				return
			}
			if previous.Key != "" && !yield(t.renameMarker(ctx, previous, o.Key)) {
				return
			}
			previous = o
		}
		if previous.Key != "" {
			yield(t.renameMarker(ctx, previous, ""))
		}
	}
}

// renameMarker renames o if it is a marker. next is the key that follows it in the listing.
func (t *tree) renameMarker(ctx context.Context, o s3.Object, next string) (s3.Object, error) {
	if o.Size > 0 {
		return o, nil
	}
	name, isMarker := strings.CutSuffix(o.Key, hadoopMarker)
	dir := s3.URL{Key: name}.Dir().Key
	switch {
	case isMarker:
		o.Key = dir
	case strings.HasSuffix(name, "/") || !strings.HasPrefix(next, name):
	case strings.HasPrefix(next, dir):
		o.Key = dir
	case next < dir: // such as DIR.txt, which sorts between DIR and DIR/
		for _, err := range t.bucket.List(ctx, dir, true) {
			o.Key = dir
			return o, err
		}
	}
	return o, nil
}
