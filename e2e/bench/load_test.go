package bench

import "testing"

func TestARunDoesNotRepeatThePlacesOfTheLastOne(t *testing.T) {
	j := job{Size: gib, Case: Case{Block: 4 * kib, Depth: 1, Random: true, Cold: true}}
	l, err := newLoadIn(t.Context(), j, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	first, _ := l.slot(nil, 0).place()
	if second, _ := l.slot(nil, 0).place(); second == first {
		t.Errorf("both runs begin at %d", first)
	}
}
