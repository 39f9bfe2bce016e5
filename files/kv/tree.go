package kv

import (
	"iter"
	"strings"

	"github.com/tidwall/btree"
)

// pageBytes is the size above which a page with several entries is split.
const pageBytes = 1024

// Tree is the map. The zero value is empty. Any number of readers may use it while there is no writer.
type Tree struct {
	pages btree.Map[string, string] // by a lower bound of their keys; none is empty
	bytes int64
}

// Copy returns an independent Tree. It counts as a write of t.
func (t *Tree) Copy() *Tree { return &Tree{pages: *t.pages.Copy(), bytes: t.bytes} }

// Bytes returns the size of all encoded entries.
func (t *Tree) Bytes() int64 { return t.bytes }

// Pages returns all encoded entries, in order.
func (t *Tree) Pages() iter.Seq[string] {
	return func(yield func(string) bool) { t.pages.Scan(func(_, page string) bool { return yield(page) }) }
}

// pageOf returns the page that would hold a key. If there is no such page, bound is the key itself.
func (t *Tree) pageOf(key string) (bound, page string) {
	bound = key
	t.pages.Descend(key, func(b, p string) bool {
		bound, page = b, p
		return false
	})
	return bound, page
}

// seek returns the offset of the first entry that is not below key, with the entry and its length if it has that key.
func seek(page, key string) (at int, found Entry, n int) {
	for at < len(page) {
		e, n := Next(page[at:])
		switch order := strings.Compare(e.Key, key); {
		case order == 0:
			return at, e, n
		case order > 0:
			return at, Entry{}, 0
		}
		at += n
	}
	return at, Entry{}, 0
}

// Get returns the value of a key.
func (t *Tree) Get(key string) (value string, ok bool) {
	_, page := t.pageOf(key)
	_, e, n := seek(page, key)
	return e.Value, n > 0
}

// From returns the entries whose keys have the given prefix and are not below first, in order. The tree
// must not change meanwhile.
func (t *Tree) From(prefix, first string) iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		first = max(first, prefix)
		bound, page := t.pageOf(first)
		skip, _, _ := seek(page, first)
		t.pages.Ascend(bound, func(_, page string) bool {
			page = page[skip:]
			skip = 0 // Only the first page has entries below first.
			for page != "" {
				e, n := Next(page)
				page = page[n:]
				if !strings.HasPrefix(e.Key, prefix) || !yield(e.Key, e.Value) {
					return false
				}
			}
			return true
		})
	}
}

// Apply stores or deletes an entry, and returns the entry that undoes the change.
func (t *Tree) Apply(e Entry) (undo Entry) {
	bound, page := t.pageOf(e.Key)
	at, undo, n := seek(page, e.Key)
	if n == 0 {
		undo = Entry{Key: e.Key, Deleted: true}
	}
	var room [128]byte
	encoded := room[:0]
	if !e.Deleted {
		encoded = e.Append(encoded)
	}
	if page == "" {
		bound = strings.Clone(bound) // The key may be part of a large batch, which the tree must not keep alive.
	}
	t.bytes += int64(len(encoded) - n)
	t.store(bound, page[:at]+string(encoded)+page[at+n:])
	return undo
}

// store replaces a page. If the page is too long, it is split in two.
func (t *Tree) store(bound, page string) {
	if page == "" {
		t.pages.Delete(bound)
		return
	}
	for at := 0; len(page) > pageBytes && at < len(page); {
		e, n := Next(page[at:])
		if at > 0 && at+n > len(page)/2 {
			t.pages.Set(strings.Clone(e.Key), strings.Clone(page[at:]))
			page = strings.Clone(page[:at])
		}
		at += n
	}
	t.pages.Set(bound, page)
}

// Load adds the whole entries at the start of s, and returns the rest. Their keys must be in ascending
// order and above all keys in the tree, or else ok is false. It is much faster than Apply.
func (t *Tree) Load(s string) (rest string, ok bool) {
	last, some := t.lastKey()
	for {
		first, size := "", 0
		for {
			e, n := Next(s[size:])
			if n == 0 || size > 0 && size+n > pageBytes {
				break
			}
			if e.Deleted || some && e.Key <= last {
				return s, false
			}
			last, some = e.Key, true
			if size == 0 {
				first = e.Key
			}
			size += n
		}
		if size == 0 {
			return s, true
		}
		t.pages.Load(strings.Clone(first), strings.Clone(s[:size]))
		t.bytes += int64(size)
		s = s[size:]
	}
}

func (t *Tree) lastKey() (key string, ok bool) {
	_, page, ok := t.pages.Max()
	for page != "" {
		e, n := Next(page)
		key, page = e.Key, page[n:]
	}
	return key, ok
}
