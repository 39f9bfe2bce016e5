package ca

import (
	"strings"
	"testing"
)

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

func FuzzParseToken(f *testing.F) {
	f.Add(Token{Roles: 3, Pin: strings.Repeat("ab", pinLen), Addresses: "a:7400"}.Encode())
	f.Fuzz(func(t *testing.T, text string) {
		if token, err := ParseToken(text); err == nil {
			if again, err := ParseToken(token.Encode()); err != nil || again != token {
				t.Errorf("%+v became %+v, %v", token, again, err)
			}
		}
	})
}
