package parquet

import (
	"slices"
	"strings"
	"unicode/utf8"

	pq "github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/format"

	"strake/internal/errs"
)

// maxListedColumns is how many of a file's columns an error names.
const maxListedColumns = 50

// nodeKind says how a node is written.
type nodeKind uint8

const (
	scalarNode   nodeKind = iota // a JSON value
	binaryNode                   // a member of the shard
	optionalNode                 // null, or its only child
	listNode                     // an array with its only child repeated
	structNode                   // an object
	pairNode                     // an entry of a map, as an array of its key and its value
)

// node is a part of the schema.
type node struct {
	kind     nodeKind
	children []*node
	// The leaves below the node are schema.leaves[first:end]. There is at least one, except in a file without columns.
	first, end int
	// definition is the least definition level at which an optional is not null, a list is not empty, or a
	// leaf has a value. repetition is the repetition level that continues a list.
	definition, repetition int
	hasBinary              bool
	form                   form // of a scalar

	// These are set for the children of a struct or a pair.
	key    string // the name in JSON, and a colon
	member string // the part that it adds to the names of members
}

// isBinary reports whether the node is a single binary value, which may be null.
func (n *node) isBinary() bool {
	return n.kind == binaryNode || n.kind == optionalNode && n.children[0].kind == binaryNode
}

// schema describes the selected columns.
type schema struct {
	row    *node // a struct
	leaves []*pq.Column
	// elements has the annotations, of which pq.Column keeps only some.
	elements map[*pq.Column]*format.SchemaElement
}

func newSchema(file *pq.File, names []string) (*schema, error) {
	s := &schema{elements: map[*pq.Column]*format.SchemaElement{}}
	s.annotate(file.Root(), file.Metadata().Schema)
	columns, err := selectColumns(file.Root().Columns(), names)
	if err != nil {
		return nil, err
	}
	s.row, err = s.group(structNode, columns)
	return s, err
}

// annotate finds the elements of a column and of those below it, which are in depth-first order. It returns the rest.
func (s *schema) annotate(c *pq.Column, elements []format.SchemaElement) []format.SchemaElement {
	s.elements[c], elements = &elements[0], elements[1:]
	for _, child := range c.Columns() {
		elements = s.annotate(child, elements)
	}
	return elements
}

func selectColumns(all []*pq.Column, names []string) (selected []*pq.Column, _ error) {
	if len(names) == 0 {
		return all, nil
	}
	for _, name := range names {
		before := len(selected)
		for _, c := range all {
			if c.Name() == name {
				selected = append(selected, c)
			}
		}
		if len(selected) == before {
			return nil, errNoColumn(name, all)
		}
	}
	return selected, nil
}

func errNoColumn(name string, all []*pq.Column) error {
	var names []string
	for _, c := range all[:min(len(all), maxListedColumns)] {
		names = append(names, c.Name())
	}
	more := ""
	if len(all) > maxListedColumns {
		more = " and more"
	}
	return errs.New(errs.InvalidArgument, "", "it has no column %q; its columns are %q%s", name, names, more).
		WithHint(`name top-level columns with --columns, or all with --columns ""; without the flag, those of --base apply`)
}

// field returns the node of a column with its repetition.
func (s *schema) field(c *pq.Column) (*node, error) {
	content, err := s.content(c)
	switch {
	case err != nil:
		return nil, err
	case c.Repeated():
		return wrap(listNode, c, content), nil
	case c.Optional():
		return wrap(optionalNode, c, content), nil
	}
	return content, nil
}

func wrap(kind nodeKind, c *pq.Column, child *node) *node {
	return &node{kind: kind, children: []*node{child}, first: child.first, end: child.end, hasBinary: child.hasBinary,
		definition: c.MaxDefinitionLevel(), repetition: c.MaxRepetitionLevel()}
}

// content returns the node of one value of a column. A group whose shape does not fit its annotation is a struct.
func (s *schema) content(c *pq.Column) (*node, error) {
	children := c.Columns()
	switch {
	case c.Leaf():
		return s.leaf(c)
	case len(children) == 0:
		return nil, unsupported("column %q is a struct without fields", pathOf(c))
	case len(children) > 1 || !children[0].Repeated():
		return s.group(structNode, children)
	}
	repeated := children[0]
	var element *node
	var err error
	switch isMap, isList := s.annotation(c); {
	case isMap && len(repeated.Columns()) == 2:
		element, err = s.group(pairNode, repeated.Columns())
	case isMap && len(repeated.Columns()) == 1, isList && wrapsElement(c, repeated):
		element, err = s.field(repeated.Columns()[0])
	case isList:
		element, err = s.content(repeated)
	default:
		return s.group(structNode, children)
	}
	if err != nil {
		return nil, err
	}
	return wrap(listNode, repeated, element), nil
}

func (s *schema) annotation(group *pq.Column) (isMap, isList bool) {
	e := s.elements[group]
	_, isMap = e.LogicalType.Value.(*format.MapType)
	_, isList = e.LogicalType.Value.(*format.ListType)
	converted := func(t deprecated.ConvertedType) bool { return e.ConvertedType.Valid && e.ConvertedType.V == t }
	return isMap || converted(deprecated.Map) || converted(deprecated.MapKeyValue), isList || converted(deprecated.List)
}

// wrapsElement reports whether a list's repeated field only holds the element. In the lists of old
// writers, it is the element.
func wrapsElement(list, repeated *pq.Column) bool {
	fields := repeated.Columns()
	return len(fields) == 1 && !fields[0].Repeated() && !slices.Contains([]string{"array", list.Name() + "_tuple"}, repeated.Name())
}

func (s *schema) group(kind nodeKind, columns []*pq.Column) (*node, error) {
	n := &node{kind: kind, first: len(s.leaves)}
	seen := map[string]bool{}
	for _, c := range columns {
		if seen[c.Name()] || !utf8.ValidString(c.Name()) {
			return nil, unsupported("the name of column %q occurs twice, or is not UTF-8", pathOf(c))
		}
		seen[c.Name()] = true
		child, err := s.field(c)
		if err != nil {
			return nil, err
		}
		child.key, child.member = string(appendString(nil, []byte(c.Name())))+":", memberName(c.Name())
		n.children, n.hasBinary = append(n.children, child), n.hasBinary || child.hasBinary
	}
	n.end = len(s.leaves)
	return n, nil
}

func (s *schema) leaf(c *pq.Column) (*node, error) {
	form, err := formOf(c.Type(), s.elements[c])
	if err != nil {
		return nil, errs.Wrap(err, "column %q", pathOf(c))
	}
	n := &node{kind: scalarNode, form: form, first: len(s.leaves), end: len(s.leaves) + 1, definition: c.MaxDefinitionLevel()}
	if form == nil {
		n.kind, n.hasBinary = binaryNode, true
	}
	s.leaves = append(s.leaves, c)
	return n, nil
}

func pathOf(c *pq.Column) string { return strings.Join(c.Path(), ".") }
