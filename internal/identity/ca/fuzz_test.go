package ca

import "testing"

func FuzzParse(f *testing.F) {
	a, err := New("test")
	if err == nil {
		f.Add(a.Encode())
		a, err = a.Rotate()
	}
	if err != nil {
		f.Fatal(err)
	}
	f.Add(a.Encode())
	f.Fuzz(func(t *testing.T, text []byte) {
		if a, err := Parse(text); err == nil {
			if again, err := Parse(a.Encode()); err != nil || string(again.Encode()) != string(a.Encode()) {
				t.Errorf("the authority changes when it is saved and loaded: %v", err)
			}
		}
	})
}
