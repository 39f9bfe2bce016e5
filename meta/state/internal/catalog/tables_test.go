package catalog

import "testing"

func TestACloneKeepsItsRecordsAndIndexes(t *testing.T) {
	tables := New()
	tables.PutVolume(&Volume{ID: 1, Tenant: "team", Name: "old"})
	before := new(tables.Clone().View())
	renamed := tables.Volume(1)
	renamed.Name = "new"
	tables.PutVolume(renamed)
	after := new(tables.View())
	for view, name := range map[*View]string{before: "old", after: "new"} {
		page, _ := view.Volumes("team", "", 0)
		if _, ok := view.VolumeByName("team", name); !ok || len(page) != 1 {
			t.Errorf("want only volume %s, got %+v", name, page)
		}
	}
}
