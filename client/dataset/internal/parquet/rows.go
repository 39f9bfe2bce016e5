package parquet

import (
	"strconv"

	"strake/internal/errs"
)

// maxRowBytes limits the JSON of a row, and the sum of its members.
const maxRowBytes = 1 << 30

// rowWriter assembles rows from the cursors, as the Dremel paper describes, and writes them.
type rowWriter struct {
	schema  *schema
	cursors []cursor // one for each of the schema's leaves
	json    []byte
	shard   *shard // nil if the file becomes JSON Lines
	member  []byte // the name that a binary value gets at this place in the row, after a dot
}

// appendRow appends the next row to out, as a line or as the members of a sample.
func (w *rowWriter) appendRow(out []byte, number int64) ([]byte, error) {
	if w.shard == nil {
		w.json = out
		err := w.write(w.schema.row, 0)
		return append(w.json, '\n'), err
	}
	w.shard.beginSample(out, number)
	w.json = w.json[:0]
	if err := w.write(w.schema.row, 0); err != nil {
		return nil, err
	}
	return w.shard.endSample(w.json), nil
}

// write writes the next value of a node. The first value of each leaf below it has the given repetition level.
func (w *rowWriter) write(n *node, repetition int) error {
	switch n.kind {
	case optionalNode:
		return w.writeOptional(n, repetition)
	case listNode:
		return w.writeList(n, repetition)
	case structNode:
		return w.writeStruct(n, repetition)
	case pairNode:
		return w.writePair(n, repetition)
	}
	return w.inColumn(n.first, w.writeLeaf(n, repetition))
}

func (w *rowWriter) writeLeaf(n *node, repetition int) error {
	v, err := w.cursors[n.first].take(repetition, n.definition)
	if err != nil {
		return err
	}
	if n.kind == binaryNode {
		w.json = appendString(w.json, w.member[1:])
		return w.shard.add(w.member[1:], v.ByteArray())
	}
	w.json, err = n.form(w.json, *v)
	return err
}

func (w *rowWriter) writeOptional(n *node, repetition int) error {
	isNull, err := w.skipAbsent(n, repetition)
	if isNull || err != nil {
		w.json = append(w.json, "null"...)
		return err
	}
	return w.write(n.children[0], repetition)
}

func (w *rowWriter) writeList(n *node, repetition int) error {
	isEmpty, err := w.skipAbsent(n, repetition)
	if isEmpty || err != nil {
		w.json = append(w.json, "[]"...)
		return err
	}
	w.json = append(w.json, '[')
	outer := len(w.member)
	for i := int64(0); ; i++ {
		if n.hasBinary {
			w.member = strconv.AppendInt(append(w.member[:outer], '.'), i, 10)
		}
		if err := w.write(n.children[0], repetition); err != nil {
			return err
		}
		if len(w.json) > maxRowBytes {
			return w.inColumn(n.first, unsupported("the row's JSON exceeds the limit of %d bytes", maxRowBytes))
		}
		next, err := w.cursors[n.first].peek()
		if err != nil || next == nil || next.RepetitionLevel() != n.repetition {
			w.json, w.member = append(w.json, ']'), w.member[:outer]
			return w.inColumn(n.first, err)
		}
		w.json, repetition = append(w.json, ','), n.repetition
	}
}

// skipAbsent reports whether an optional is null or a list is empty. Each leaf below it then has one
// null, which skipAbsent consumes.
func (w *rowWriter) skipAbsent(n *node, repetition int) (bool, error) {
	v, err := w.cursors[n.first].peek()
	if err != nil || v != nil && v.DefinitionLevel() >= n.definition {
		return false, w.inColumn(n.first, err)
	}
	for leaf := n.first; leaf < n.end; leaf++ {
		if _, err := w.cursors[leaf].take(repetition, n.definition-1); err != nil {
			return false, w.inColumn(leaf, err)
		}
	}
	return true, nil
}

func (w *rowWriter) writeStruct(n *node, repetition int) error {
	w.json = append(w.json, '{')
	start := len(w.json)
	for _, field := range n.children {
		before := len(w.json)
		if before > start {
			w.json = append(w.json, ',')
		}
		w.json = append(w.json, field.key...)
		if err := w.writeField(field, repetition); err != nil {
			return err
		}
		if n == w.schema.row && field.isBinary() { // The member's name says all there is to say.
			w.json = w.json[:before]
		}
	}
	w.json = append(w.json, '}')
	return nil
}

func (w *rowWriter) writePair(n *node, repetition int) error {
	for i, field := range n.children {
		w.json = append(w.json, "[,"[i])
		if err := w.writeField(field, repetition); err != nil {
			return err
		}
	}
	w.json = append(w.json, ']')
	return nil
}

func (w *rowWriter) writeField(field *node, repetition int) error {
	if !field.hasBinary {
		return w.write(field, repetition)
	}
	outer := len(w.member)
	w.member = append(append(w.member, '.'), field.member...)
	err := w.write(field, repetition)
	w.member = w.member[:outer]
	return err
}

// checkEnd fails if a column has values beyond the last row of its row group.
func (w *rowWriter) checkEnd() error {
	for leaf := range w.cursors {
		v, err := w.cursors[leaf].peek()
		if v != nil {
			err = damaged("the column has more values than its row group has rows")
		}
		if err != nil {
			return w.inColumn(leaf, err)
		}
	}
	return nil
}

// inColumn adds a leaf's name to an error, which may be nil.
func (w *rowWriter) inColumn(leaf int, err error) error {
	if err == nil {
		return nil
	}
	return errs.Wrap(err, "column %q", pathOf(w.schema.leaves[leaf]))
}
