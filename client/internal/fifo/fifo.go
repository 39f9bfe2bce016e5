package fifo

import "slices"

// Queue is a first-in first-out queue. The zero value is empty.
type Queue[T any] struct {
	items []T
	head  int
}

// Len returns the number of items.
func (q *Queue[T]) Len() int { return len(q.items) - q.head }

// At points to the i-th item. The pointer is valid until the queue changes.
func (q *Queue[T]) At(i int) *T { return &q.items[q.head+i] }

// Push appends an item.
func (q *Queue[T]) Push(v T) { q.items = append(q.items, v) }

// Pop removes the first item. It reclaims the space before the head once that is half
// of the slice.
func (q *Queue[T]) Pop() T {
	var zero T
	v := q.items[q.head]
	q.items[q.head] = zero
	q.head++
	if 2*q.head >= len(q.items) {
		n := copy(q.items, q.items[q.head:])
		clear(q.items[n:])
		q.items, q.head = q.items[:n], 0
	}
	return v
}

// Remove removes the i-th item.
func (q *Queue[T]) Remove(i int) { q.items = slices.Delete(q.items, q.head+i, q.head+i+1) }

// Reset removes all items.
func (q *Queue[T]) Reset() {
	clear(q.items)
	q.items, q.head = q.items[:0], 0
}
