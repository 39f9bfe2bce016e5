package dataset

import (
	"context"
	"testing"
)

func idOf(t *testing.T, of interface {
	ID(context.Context) (string, error)
}) string {
	t.Helper()
	id, err := of.ID(t.Context())
	must(t, err)
	return id
}

func TestIDFollowsTheContent(t *testing.T) {
	cell := startCell(t)
	id := func(name, base string, files tree) string {
		importWith(t, cell, name, ImportOptions{Base: base}, stream(files.tar(t)))
		d, _ := open(t, cell, name)
		return idOf(t, d)
	}
	files := tree{"a": "one", "b": "two"}
	first := id("ds@v1", "", files)
	if again, elsewhere := id("ds@v2", "", files), id("other@x", "", files); again != first || elsewhere != first {
		t.Errorf("the same files have the IDs %s, %s and %s", first, again, elsewhere)
	}
	_, err := cell.CloneVolume(t.Context(), "ds@v1", "fork")
	must(t, err)
	_, err = cell.CreateTags(t.Context(), "fork@copy")
	must(t, err)
	if clone, _ := open(t, cell, "fork@copy"); idOf(t, clone) != first {
		t.Error("a clone has another ID")
	}
	seen := map[string]bool{first: true}
	for i, other := range []string{
		id("ds@swapped", "", tree{"a": "two", "b": "one"}),
		id("ds@empty", "", tree{"a": "one", "b": "two", "c": ""}),
		id("ds@v3", "ds@v1", tree{"c": "new"}),
		id("ds@v4", "ds@swapped", tree{"c": "new"}),
	} {
		if seen[other] {
			t.Errorf("version %d has the ID of other content", i)
		}
		seen[other] = true
	}
}

func TestIDsOfAReleasedVersionAreStable(t *testing.T) {
	d, image := loadImage(t, frozenSamples)
	selection := func(patterns ...string) string {
		s, err := d.Samples(t.Context(), patterns...)
		must(t, err)
		return idOf(t, s)
	}
	version, train := idOf(t, d), selection("train")
	if version != "9ae260bf139b4e1826dafa7bb07fae42" || train != "be79dffbd90dff48b8affcffdf921cd8" {
		t.Errorf("the IDs changed to %s and %s, so saved states no longer load", version, train)
	}
	if selection("train/**/*.jsonl") != train || selection("train/0.jsonl", "val") != train {
		t.Error("equal samples have different IDs")
	}
	if selection("train/*.jsonl") == train || selection("val", "train/0.jsonl") == train {
		t.Error("other samples, or another order, have the same ID")
	}
	image.data[5000]++
	if idOf(t, d) == version || selection("train") == train {
		t.Error("other content has the same ID")
	}
}
