package peers

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"strake/client/peering"
	"strake/internal/errs"
	"strake/node/agent/cached"
	"strake/node/peers/route"
)

var (
	errMismatch = errors.New("the leaf does not match its hash")
	// errLostPart says that a part which was in the cache cannot be read back.
	errLostPart = errors.New("a cached part of the leaf is lost")
)

// fetcher has what the leaves of one prefetch share.
type fetcher struct {
	offer   *offer
	volume  *cached.Volume
	class   string // by name, also if it is the volume's
	sources *sources
}

// supplier yields the missing parts of a leaf, in order.
type supplier interface {
	// next returns the bytes of the next part. They are valid until the next call.
	next(p cached.Part) ([]byte, error)
}

// leafFetch is the fetch of one leaf. It continues with another source where the last one stopped, and
// starts again if the bytes turn out wrong.
type leafFetch struct {
	*fetcher
	leaf     *leaf
	transfer *transfer
	staging  *cached.Staging
	search   search
	attempt
}

// attempt is what a fetch has gathered since it last started.
type attempt struct {
	parts   int // those that are done
	hasher  peering.Hasher
	nonzero bool
	// These count the parts that are done, by their source.
	cachedBytes, peerBytes, cellBytes int64
}

// fetchLeaf brings a leaf into the cache.
func (f *fetcher) fetchLeaf(ctx context.Context, l *leaf) (err error) {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	fetch := &leafFetch{fetcher: f, leaf: l, transfer: l.transfer, search: f.sources.search(l.index)}
	if fetch.staging, err = f.volume.Stage(ctx, l.windows); err != nil {
		return err
	}
	fetch.transfer.update(func(s *transferState) { s.staging = fetch.staging })
	if err = fetch.gather(ctx); err == nil {
		err = fetch.staging.Publish()
	}
	fetch.staging.Release()
	if err == errLostPart {
		fetch.restart()
		err = f.offer.fill(ctx, f.volume, l.windows)
	}
	if err != nil {
		return err
	}
	fetch.transfer.update(func(s *transferState) { s.verified = true })
	f.offer.node.peerBytes.Add(fetch.peerBytes)
	f.offer.node.cellBytes.Add(fetch.cellBytes)
	f.offer.update(func(progress *Progress) {
		l.transfer = nil
		progress.CachedBytes += fetch.cachedBytes
		progress.PeerBytes += fetch.peerBytes
		progress.CellBytes += fetch.cellBytes
	})
	return nil
}

// gather tries one source after another, until the staging has a leaf that matches its hash.
func (f *leafFetch) gather(ctx context.Context) error {
	if len(f.missing()) == 0 {
		for _, p := range f.staging.Parts {
			f.cachedBytes += p.Len()
		}
		return nil
	}
	for {
		source, err := f.search.next(ctx)
		if err != nil {
			return err
		}
		if source.IsCell() {
			return f.fromCell(ctx)
		}
		s := f.openStream(ctx, source)
		err = f.fromPeer(ctx, s, source)
		s.close()
		var failure *peerFailure
		if !errors.As(err, &failure) {
			return err
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if failure.fault == lied {
			f.offer.node.log.Warn("a peer sent data that does not match the tag's digest", "peer", source.Address, "snapshot", f.volume.Name())
		} else {
			f.offer.node.failedTransfers.Add(1)
			f.offer.node.log.Info("leaving a peer", "peer", source.Address, "snapshot", f.volume.Name(), "err", err)
		}
		f.search.failed(source, failure.fault, 2*s.parts > len(f.staging.Parts))
	}
}

// fromPeer returns a *peerFailure if another source may succeed.
func (f *leafFetch) fromPeer(ctx context.Context, s *stream, source route.Source) error {
	alone := f.peerBytes == 0
	err := f.copyFrom(ctx, s, &f.peerBytes)
	if err == nil {
		f.search.succeeded(source)
		return nil
	}
	mismatch := err == errMismatch
	if mismatch {
		f.offer.node.rejectedLeaves.Add(1)
		f.restart() // before the verdict, so that the children need not wait for it
		if err = s.verdict(); err == nil && alone {
			return &peerFailure{lied, errMismatch}
		}
		if err == nil { // an earlier source may have sent the wrong part
			return &peerFailure{retracted, errMismatch}
		}
	}
	if failure := (*peerFailure)(nil); !mismatch && errors.As(err, &failure) && failure.fault == retracted {
		f.restart()
	}
	return err
}

func (f *leafFetch) fromCell(ctx context.Context) error {
	for {
		r := readCell(ctx, f.volume, f.offer.tag.Class, f.missing())
		err := f.copyFrom(ctx, r, &f.cellBytes)
		r.close()
		if err == nil {
			f.search.succeeded(route.Source{})
		}
		if err != errMismatch {
			return err
		}
		f.offer.node.rejectedLeaves.Add(1)
		if f.peerBytes == 0 {
			return errs.New(errs.Corrupt, "", "the data from the cell does not match the tag's digest").WithHint("check it with `strake tag verify %s`", f.volume.Name())
		}
		f.restart()
	}
}

// missing returns the parts that a source must supply.
func (f *leafFetch) missing() []cached.Part {
	return slices.DeleteFunc(slices.Clone(f.staging.Parts[f.parts:]), func(p cached.Part) bool { return p.Cached })
}

// copyFrom completes the leaf, and adds the bytes of the supplier to a counter.
// Errors: errMismatch, errLostPart, and those of the supplier and of the cache.
func (f *leafFetch) copyFrom(ctx context.Context, from supplier, counter *int64) error {
	buf := make([]byte, cached.MaxPartBytes)
	for _, p := range f.staging.Parts[f.parts:] {
		data, err := buf[:p.Len()], error(nil)
		if p.Cached {
			if err := f.volume.Peek(ctx, nil, p.Offset, data); err != nil {
				return errLostPart
			}
			f.cachedBytes += p.Len()
		} else {
			if data, err = from.next(p); err == nil {
				err = f.staging.Write(p, data)
			}
			if err != nil {
				return err
			}
			*counter += p.Len()
		}
		f.parts++
		f.transfer.update(func(s *transferState) { s.end, s.bytes = p.End, s.bytes+p.Len() })
		f.add(data, p.Offset)
	}
	if !f.matches() {
		return errMismatch
	}
	return nil
}

func (f *leafFetch) add(data []byte, off int64) {
	if f.leaf.hash != nil {
		f.hasher.Add(data, off)
	} else if bytes.Count(data, []byte{0}) < len(data) {
		f.nonzero = true
	}
}

func (f *leafFetch) matches() bool {
	if f.leaf.hash == nil {
		return !f.nonzero
	}
	return f.hasher.Matches(*f.leaf.hash)
}

// restart withdraws all that the fetch has gathered.
func (f *leafFetch) restart() {
	f.attempt = attempt{}
	f.transfer.update(func(s *transferState) { s.end, s.bytes, s.attempt = 0, 0, s.attempt+1 })
}
