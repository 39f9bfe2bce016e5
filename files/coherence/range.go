package coherence

// Range is a part of a file, in bytes.
type Range struct{ From, To uint64 }

// Span returns the range of length bytes at an offset.
func Span(offset uint64, length int) Range { return Range{offset, offset + uint64(length)} }

// Empty reports whether the range has no byte.
func (r Range) Empty() bool { return r.From >= r.To }

func (r Range) within(other Range) Range {
	return Range{max(r.From, other.From), min(r.To, other.To)}
}

// spanning returns the smallest range that holds both.
func (r Range) spanning(other Range) Range {
	switch {
	case r.Empty():
		return other
	case other.Empty():
		return r
	}
	return Range{min(r.From, other.From), max(r.To, other.To)}
}

// Of returns the part of data that the range covers, where data begins at the given file offset. The range
// must lie within the data.
func (r Range) Of(data []byte, offset uint64) []byte { return data[r.From-offset : r.To-offset] }

// Pages cuts a range at the boundaries of pages.
func (p *Policy) Pages(r Range) (parts []Range) {
	for !r.Empty() {
		end := min(r.To, r.From-r.From%p.PageSize+p.PageSize)
		parts = append(parts, Range{r.From, end})
		r.From = end
	}
	return parts
}
