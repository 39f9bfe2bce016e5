package peering

import (
	"bytes"
	"errors"
	"testing"

	"strake/client/internal/content"
	"strake/internal/layout"
	"strake/proto/pb"
)

func TestOnlyTheTagsLeavesAndDataPass(t *testing.T) {
	data := bytes.Repeat([]byte{7}, layout.BlockSize)
	var tree content.DigestV2
	tree.Add(content.LeafBlocks, data)
	hash, _ := tree.EndLeaf()
	root, _ := tree.Sum()
	d, err := checked(&pb.TagLeaves{Numbers: []uint64{1}, Hashes: hash[:]}, root[:])
	if err != nil {
		t.Fatal(err)
	}
	for _, wrong := range []*pb.TagLeaves{{}, {Numbers: []uint64{1}}, {Numbers: []uint64{1}, Hashes: root[:]}} {
		if _, err := checked(wrong, root[:]); !errors.Is(err, ErrNoDigest) {
			t.Errorf("%v: got %v", wrong, err)
		}
	}
	for name, offsets := range map[string][]int64{"right": {LeafBytes}, "none": nil, "moved": {LeafBytes + layout.BlockSize}, "more": {0, LeafBytes}} {
		var h Hasher
		for _, off := range offsets {
			h.Add(data, off)
		}
		if got := h.Matches(d.Leaves[0]); got != (name == "right") {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
