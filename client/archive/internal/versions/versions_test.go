package versions

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"strake/client/archive/internal/format"
	"strake/internal/layout"
)

// tag returns the archive of a tag of volume 1. source is "" for a manifest of an earlier release.
func tag(id uint64, stored, source string) Version {
	m := &format.Manifest{Kind: format.KindTag, SourceName: source, Origin: format.Origin{Cell: "c", Volume: 1, Snapshot: id},
		Images: []format.Image{{Digest: format.Hash{byte(id)}}}}
	return Version{Archive: Summarize("d", stored, m)}
}

func catalog(highest uint64, tags ...Tag) Catalog {
	return Catalog{Cell: "c", Volume: Volume{IDs: []uint64{1}, Highest: highest, Tags: tags}}
}

func TestANameMeansTheVersionThatHasIt(t *testing.T) {
	long := strings.Repeat("x", layout.MaxName)
	reused := []Version{tag(1, "a", "a"), tag(2, "a.2", "a")}
	for name, c := range map[string]struct {
		list    []Version
		catalog Catalog
		want    string // the names; a dash marks those that are not live
	}{
		"no catalog":                {reused, Catalog{}, "-a.1 a"},
		"a stale catalog":           {reused, catalog(1, Tag{ID: 1, Name: "a"}), "-a.1 a"},
		"both are removed":          {reused, catalog(2), "-a.1 -a"},
		"the first was restored":    {reused, catalog(3, Tag{ID: 3, Name: "a", Archive: ID{"c", 1}}), "a -a.2"},
		"the last has no archive":   {reused, catalog(3, Tag{ID: 3, Name: "a"}), "-a.1 -a.2"},
		"a tag looks like a suffix": {[]Version{tag(1, "a", "a"), tag(2, "a.2", "a.2")}, Catalog{}, "a a.2"},
		"a tag has the spare name":  {append(reused, tag(3, "a.1", "a.1")), Catalog{}, "-a.1.2 a a.1"},
		"a tag has the stored name": {append(reused, tag(3, "a.2.3", "a.2")), Catalog{}, "-a.1 a a.2"},
		"an old name is too long":   {[]Version{tag(1, long, ""), tag(2, long+".2", "")}, Catalog{}, "-" + long[2:] + ".1 " + long},
	} {
		list := slices.Clone(c.list)
		ResolveDirectory(list, c.catalog)
		var got []string
		for i, v := range list {
			got = append(got, map[bool]string{false: "-"}[v.State.IsLive()]+v.Name)
			if Meant(list, v.Listed) != i || Filed(list, v.Listed) != i || Meant(list, v.Name) != i || layout.CheckName("", v.Listed) != nil {
				t.Errorf("%s: the names of %+v do not lead to it", name, v)
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %v, want %s", name, got, c.want)
		}
	}
}

func FuzzDecodeCatalog(f *testing.F) {
	f.Add([]byte(`{"cell":"c","volume":{"ids":[1],"highest":2,"tags":[{"id":2,"name":"a","archive":{"cell":"c","snapshot":2}}]}}`))
	f.Fuzz(func(t *testing.T, p []byte) {
		c, _ := DecodeCatalog(p)
		list := []Version{tag(1, "a", "a"), tag(2, "a.2", "a")}
		Resolve(list, c)
		if list[0].Name == list[1].Name || cmp.Or(layout.CheckName("", list[0].Name), layout.CheckName("", list[1].Name)) != nil {
			t.Errorf("got %+v", list)
		}
	})
}
