package bufpool

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"
)

func TestWhatIsUsedOutlivesGarbageCollections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l List[*int]
		mine := new(int)
		l.Put(mine)
		for range 10 {
			runtime.GC()
			time.Sleep(linger / 2)
			got, ok := l.Get()
			if !ok || got != mine {
				t.Fatalf("got %v, %v; want what was put in", got, ok)
			}
			l.Put(got)
		}
	})
}

func TestWhatNobodyWantsIsLetGo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l List[int]
		for i := range 8 {
			l.Put(i)
		}
		for range 6 { // two of them are in use at a time
			time.Sleep(linger / 2)
			a, _ := l.Get()
			b, _ := l.Get()
			l.Put(b)
			l.Put(a)
		}
		if n, _ := l.kept(); n != 2 {
			t.Errorf("%d are kept where 2 were wanted at once", n)
		}
		time.Sleep(3 * linger)
		if n, timed := l.kept(); n > 0 || timed {
			t.Errorf("after a quiet time %d are left, or the timer runs (%v)", n, timed)
		}
		l.Put(9)
		if v, ok := l.Get(); !ok || v != 9 {
			t.Errorf("got %d, %v from a list that was idle; want 9", v, ok)
		}
	})
}

// kept tells how many values lie idle, and whether the timer runs.
func (l *List[T]) kept() (n int, timed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.free), l.timed
}

func BenchmarkGetPut(b *testing.B) {
	var l List[*int]
	l.Put(new(int))
	b.ReportAllocs()
	for b.Loop() {
		v, _ := l.Get()
		l.Put(v)
	}
}

func TestAListDoesNotKeepItsOwnerAlive(t *testing.T) {
	type owner struct {
		name string
		list List[int]
	}
	o := &owner{name: "closed"}
	o.list.Put(1)
	gone := weak.Make(o)
	runtime.GC()
	if o := gone.Value(); o != nil {
		t.Fatalf("the %s owner is still in memory", o.name)
	}
}
