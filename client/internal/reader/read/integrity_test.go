package read

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand"
	"slices"
	"testing"

	"strake/internal/errs"
	"strake/internal/layout"
)

const stripeRows = 4

// eachScene runs a test on two full stripes of each geometry, with every choice of at most m dead
// shards, with and without hedges. In 1+2 and 3+2, parity of self-summed blocks is self-summed too.
func eachScene(t *testing.T, selfSummed bool, test func(t *testing.T, m *memory, s *shell)) {
	for _, g := range []layout.Geometry{{K: 1, M: 2}, {K: 3, M: 2}, {K: 4, M: 2}} {
		for dead := range layout.Mask(1 << g.Shards()) {
			for seed := int64(0); seed < 4 && dead.Count() <= int(g.M); seed++ {
				m := newMemory(rand.New(rand.NewSource(seed)))
				m.selfSummed = selfSummed
				for seq := range layout.Seq(2) {
					m.append(t, 1, g, stripeRows*layout.BlockCount(g.K), seq+1)
				}
				for s := range layout.ShardIndex(g.Shards()) {
					m.dead[layout.ShardKey{Segment: 1, Shard: s}] = dead.Has(s)
				}
				name := fmt.Sprintf("%v dead %b seed %d self-summed %v", g, dead, seed, selfSummed)
				t.Run(name, func(t *testing.T) { test(t, m, &shell{late: seed%2 == 1}) })
			}
		}
	}
}

// spare returns how many more shards may fail.
func (m *memory) spare() int { return int(m.blocks[0].stripe.Geometry.M) - m.bad(m.blocks[0]) }

func (s *shell) noted(match func(Action) bool) bool { return slices.ContainsFunc(s.evidence, match) }

func condemns(a Action) bool { return a.Kind == Report && a.Reason == errs.Corrupt }

func TestAWrongReplyGivesTheRightBytesOrAnErrorAndIsReported(t *testing.T) {
	for _, selfSummed := range []bool{false, true} {
		for _, withSums := range []bool{false, true} { // the neighbour's sums come with it
			eachScene(t, selfSummed, func(t *testing.T, m *memory, s *shell) {
				var victim *Request
				skip := m.r.Intn(int(m.blocks[0].stripe.Geometry.K))
				m.shift = func(r *Request) (data, sums bool) {
					skip--
					if skip == -1 {
						victim = r
					}
					return skip == -1, skip == -1 && withSums
				}
				m.read(t, s, 0, len(m.blocks))
				if s.err == nil && !bytes.Equal(s.buffer, m.volume) || s.err != nil && m.spare() > 0 {
					t.Fatalf("wrong bytes, or an error that parity could have avoided: %v", s.err)
				}
				if !s.noted(func(a Action) bool { return condemns(a) && a.Request == victim }) {
					t.Errorf("no evidence against %v in %v", victim, s.evidence)
				}
			})
		}
	}
}

func TestAWrongExtentFailsTheReadAndCondemnsNoShard(t *testing.T) {
	for name, fault := range map[string]func(p *Piece){
		"off by one":     func(p *Piece) { p.Index++ },
		"another stripe": func(p *Piece) { p.Offset += stripeRows * layout.BlockSize },
		"no stripe":      func(p *Piece) { p.Offset += 2 * stripeRows * layout.BlockSize },
		"mid-stripe":     func(p *Piece) { p.Offset += layout.BlockSize },
	} {
		eachScene(t, false, func(t *testing.T, m *memory, s *shell) {
			m.unhashed = true // tags need no hashes
			pieces := piecesOf(m.blocks[:2], 0)
			fault(&pieces[0])
			s.memory, s.buffer, s.bytes = m, make([]byte, 2*layout.BlockSize), map[*Request][]byte{}
			s.run(t, s.op.Start(1, pieces))
			if s.err == nil || s.noted(condemns) {
				t.Fatalf("%s: error %v, evidence %v", name, s.err, s.evidence)
			}
			provable := (name == "off by one" || name == "another stripe") && m.spare() > 0
			if provable && (!errors.Is(s.err, errs.Corrupt) || !s.noted(func(a Action) bool { return a.Kind == WrongMap })) {
				t.Errorf("%s: the map was not blamed: error %v, evidence %v", name, s.err, s.evidence)
			}
		})
	}
}

// Without hashes, only the failure of a decode shows that a self-summed block in the buffer is wrong.
func TestABlockThatSpoiledADecodeIsNotReturned(t *testing.T) {
	failedDecodes := 0
	eachScene(t, true, func(t *testing.T, m *memory, s *shell) {
		m.unhashed = true
		shifted := false
		m.shift = func(r *Request) (data, sums bool) {
			data = !shifted && !r.Degraded()
			shifted = shifted || data
			return data, false
		}
		m.read(t, s, 0, len(m.blocks))
		if !s.noted(func(a Action) bool { return a.Kind == Unexplained }) {
			return
		}
		failedDecodes++
		if !WrongOnce(s.err) {
			t.Errorf("got %v after %v, want an error that repeats the read", s.err, s.evidence)
		}
	})
	if failedDecodes == 0 {
		t.Error("no decode failed")
	}
}
