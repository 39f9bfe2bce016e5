package uring

import (
	"testing"
	"unsafe"
)

func TestStructsHaveTheKernelsLayout(t *testing.T) {
	var p params
	got := [...]uintptr{unsafe.Sizeof(p), unsafe.Offsetof(p.features), unsafe.Offsetof(p.sqArray), unsafe.Offsetof(p.cqArray), unsafe.Sizeof(Completion{})}
	if want := [...]uintptr{120, 20, 64, 100, 16}; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}
