package consensus

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"strake/internal/errs"
	"strake/internal/task"
	"strake/meta/replica"
	"strake/meta/state"
	"strake/meta/state/table"
)

// localLog applies each command at once.
type localLog struct {
	mu sync.Mutex
	st *state.State
}

func (l *localLog) Read(context.Context) error { return nil }
func (l *localLog) Members() []replica.Member  { return nil }

func (l *localLog) Propose(_ context.Context, b []byte) (any, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	cmd, err := state.Decode(b)
	if err != nil {
		return nil, err
	}
	return l.st.Apply(l.st.View().Applied()+1, cmd), nil
}

func (l *localLog) view() *state.View {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.st.View()
}

func localStore() *Store {
	l := &localLog{st: state.New()}
	l.st.Apply(1, state.FormCell{Cell: 1})
	return &Store{Replica: l, Runtime: task.Real, View: l.view, Updating: task.NewSemaphore(task.Real, 1)}
}

type counter struct {
	N    int          `cbor:"1,keyasint,omitempty"`
	Key  table.Secret `cbor:"2,keyasint,omitempty"`
	Text string       `cbor:"3,keyasint,omitempty"`
}

const counters table.Table[counter] = "counters"

func increment(tx *Tx) error {
	c, _ := counters.Get(tx, "a")
	counters.Put(tx, "a", counter{N: c.N + 1, Key: table.Secret("key")})
	return nil
}

func TestConcurrentAndRepeatedUpdatesCountOnceAndSurviveASnapshot(t *testing.T) {
	s := localStore()
	var wg sync.WaitGroup
	for i := range 40 {
		wg.Go(func() {
			if err := s.Update(t.Context(), state.CommandID(1+i/2), increment); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	var snapshot bytes.Buffer
	if _, err := s.View().Snapshot().WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	restored, err := state.Restore(&snapshot)
	if err != nil {
		t.Fatal(err)
	}
	view := restored.View()
	if c, _ := counters.Get(view, "a"); c.N != 20 || string(c.Key) != "key" || view.RowsChanged() != s.View().RowsChanged() {
		t.Errorf("got %+v, changed at %d", c, view.RowsChanged())
	}
}

func TestARefusedUpdateChangesNothing(t *testing.T) {
	for want, spoil := range map[errs.Kind]func(*Store, *Tx){
		errs.Unavailable:     func(s *Store, _ *Tx) { _ = s.Do(t.Context(), state.UpdateTables{}) }, // an earlier leader's
		errs.NotFound:        func(_ *Store, tx *Tx) { tx.Also = state.PurgeVolume{Volume: 7} },
		errs.InvalidArgument: func(_ *Store, tx *Tx) { counters.Put(tx, "b", counter{Text: "\xff"}) },
		errs.TooLarge:        func(_ *Store, tx *Tx) { counters.Put(tx, "b", counter{Key: make([]byte, 1<<17)}) },
	} {
		s := localStore()
		err := s.Update(t.Context(), 1, func(tx *Tx) error { spoil(s, tx); return increment(tx) })
		if n := counters.Count(s.View(), ""); errs.KindOf(err) != want || n != 0 {
			t.Errorf("got %v and %d rows, want %v and none", err, n, want)
		}
	}
}

func TestSecretsDoNotPrint(t *testing.T) {
	c := counter{Key: table.Secret("key")}
	var out bytes.Buffer
	fmt.Fprintf(&out, "%v %#v %x\n", c, c, c.Key)
	slog.New(slog.NewTextHandler(&out, nil)).Info("", "k", c.Key)
	if err := json.NewEncoder(&out).Encode(c); err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(out.String(), "[secret]"); n != 5 {
		t.Errorf("%d of 5 are redacted: %s", n, &out)
	}
}
