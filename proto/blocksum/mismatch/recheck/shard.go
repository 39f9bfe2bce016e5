// Package recheck reads a block that has failed its checks again, to find out whether the stored block
// or only one read of it was wrong.
package recheck

import (
	"fmt"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/blocksum"
	"strake/proto/blocksum/mismatch"
	"strake/proto/frame"
	"strake/proto/transport"
)

// Shard reads one shard of a chunk server.
type Shard struct {
	Ref     frame.ShardRef
	Request frame.Request               // the class, tenant and flags of its reads
	Do      func(*transport.Call) error // makes a call and waits for its reply
}

// Suspect is a block that failed its checks in one reply.
type Suspect struct {
	Offset layout.ShardOffset
	Tag    blocksum.Tag // the tag that the block should have, or NoTag if it is unknown

	// These are from the reply. If they have changed since, the block may have been repaired.
	Incarnation layout.Incarnation
	Revision    blocksum.Revision
}

// Classify reads a suspect block again, into private memory: first from the drive, and then through
// the server's cache. stillWrong reports whether either read was wrong, so that the shard needs a
// repair. A repair also drops the shard from the cache. After an error the cause is unknown.
func (s Shard) Classify(suspect Suspect) (cause mismatch.Cause, stillWrong bool, err error) {
	ranges := []frame.ReadRange{{Offset: suspect.Offset, Length: layout.BlockSize}}
	onDrive, cached := make([]byte, layout.BlockSize), make([]byte, layout.BlockSize)
	call, err := s.read(frame.NoCRCs, ranges, onDrive)
	if err == nil {
		call, err = s.read(0, ranges, cached)
	}
	if errs.KindOf(err) == errs.Corrupt {
		return mismatch.Stored, true, nil
	}
	if err != nil {
		return mismatch.Unknown, false, err
	}
	sums, _, err := blocksum.DecodeReply(call.ReplyMeta, layout.BlockSize, call.Reply.Sums)
	if err != nil {
		return mismatch.Unknown, false, err
	}
	sum, at := sums.At(0), s.place(suspect.Offset)
	otherBlock := sums.Complete && suspect.Tag != blocksum.NoTag && sum.Tag != suspect.Tag
	unchanged := sums.Complete && call.Reply.Incarnation == suspect.Incarnation && sums.Revision == suspect.Revision && !sums.Revision.Changing()
	stillWrong = !sum.Matches(cached, at)
	switch {
	case stillWrong && sum.IsHole(): // the segment was sealed without this stripe
		return mismatch.None, true, nil
	case otherBlock || !sum.Matches(onDrive, at):
		return mismatch.Stored, true, nil
	case unchanged:
		return mismatch.Transient, stillWrong, nil
	}
	return mismatch.Unknown, stillWrong, nil
}

// ReadUnits reads ranges from the drive into buf, for a caller that has the stripe headers and checks
// the CRCs itself. It checks the hashes, and makes sure that every wrong block fails its CRC. It passes
// each mismatch to record, and repeats a read once if the stored block is right.
func (s Shard) ReadUnits(ranges []frame.ReadRange, buf []byte, record func(mismatch.Event)) error {
	for range 2 {
		call, err := s.read(frame.NoCRCs, ranges, buf)
		if err != nil || !call.Reply.Sums {
			return err
		}
		sums, _, err := blocksum.DecodeReply(call.ReplyMeta, len(buf), true)
		if err != nil {
			return err
		}
		wrong := s.spoil(ranges, buf, &sums)
		if len(wrong) == 0 {
			break
		}
		cause, _, _ := s.Classify(Suspect{Offset: wrong[0].Offset, Incarnation: call.Reply.Incarnation, Revision: sums.Revision})
		record(mismatch.Event{Cause: cause, At: wrong[0], Detail: fmt.Sprintf("%s in a read of whole units", layout.CountText(len(wrong), "wrong block", "wrong blocks"))})
		if cause == mismatch.Stored {
			break
		}
	}
	return nil
}

// spoil makes the wrong and the unwritten blocks of a reply fail their CRCs, and returns the places of the wrong ones.
func (s Shard) spoil(ranges []frame.ReadRange, buf []byte, sums *blocksum.Reply) (wrong []blocksum.Place) {
	i := 0
	for _, g := range ranges {
		for row := range int(g.Length / layout.BlockSize) {
			sum, block, at := sums.At(i), buf[i*layout.BlockSize:][:layout.BlockSize], s.place(g.Offset).Plus(row)
			sum.SpoilUnwritten(block)
			if !sum.IsHole() && !sum.Matches(block, at) {
				sum.Spoil(block, at)
				wrong = append(wrong, at)
			}
			i++
		}
	}
	return wrong
}

func (s Shard) read(flags frame.Flags, ranges []frame.ReadRange, buf []byte) (*transport.Call, error) {
	body := frame.ReadBody{Shard: s.Ref, Ranges: ranges}
	call := &transport.Call{Request: s.Request, Meta: body.AppendTo(nil), Into: [][]byte{buf}}
	call.Request.Kind, call.Request.Sums = frame.Read, true
	call.Request.Flags |= flags
	return call, s.Do(call)
}

func (s Shard) place(offset layout.ShardOffset) blocksum.Place {
	return blocksum.Place{ShardKey: s.Ref.ShardKey, Offset: offset}
}
