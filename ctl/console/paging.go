package console

import "strconv"

// pageRows is the length of a page of a table.
const pageRows = 50

// paged is one page of a list.
type paged[T any] struct {
	Rows               []T
	First, Last, Total int    // First and Last count from 1
	Previous, Next     string // URLs; empty at the ends
}

// paginate returns the page that a query parameter asks for, or the nearest that exists.
func paginate[T any](p *page, param string, rows int, list []T) paged[T] {
	pages := max(1, (len(list)+rows-1)/rows)
	n, _ := strconv.Atoi(p.Param(param)) // anything else is the first page
	n = min(max(n, 1), pages)
	start, end := (n-1)*rows, min(n*rows, len(list))
	out := paged[T]{Rows: list[start:end], First: start + 1, Last: end, Total: len(list)}
	if n > 1 {
		out.Previous = p.with(param, strconv.Itoa(n-1))
	}
	if n < pages {
		out.Next = p.with(param, strconv.Itoa(n+1))
	}
	return out
}

// head returns up to n elements of a list.
func head[T any](list []T, n int) []T { return list[:min(n, len(list))] }

// filter returns a new list of the elements that pass a test.
func filter[T any](list []T, keep func(T) bool) (kept []T) {
	for _, e := range list {
		if keep(e) {
			kept = append(kept, e)
		}
	}
	return kept
}

// trueFirst orders true before false.
func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}
