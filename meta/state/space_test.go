package state

import "testing"

func TestWhatWasWrittenBeforeARollbackCountsAsRemovedWithItsVolumeOnly(t *testing.T) {
	for head, want := range map[*Volume]Space{
		{ID: 2, Tenant: "t", Name: "v", Family: 1}:                {Uncounted: 100},
		{ID: 2, Tenant: "t", Name: "v", Family: 1, Removed: true}: {Removed: 100},
		{ID: 2, Tenant: "t", Name: "v"}:                           {Removed: 100}, // another of that name
	} {
		s := New()
		s.t.PutVolume(&Volume{ID: 1, Tenant: "t", Name: "v", Removed: true, Purged: true, StoredBytes: 100})
		s.t.PutVolume(head)
		if got := newView(s.t.Tables).Space(); got != want {
			t.Errorf("under %+v: got %+v, want %+v", head, got, want)
		}
	}
}
