package dcp

import (
	"encoding/binary"
	"fmt"
)

// The instructions that Python uses in protocol 4 of pickle, and two older ones that torch.save uses.
const (
	opMark, opStop, opPop, opPopMark                   = '(', '.', '0', '1'
	opInt1, opInt2, opInt4, opLong1, opLong4, opFloat  = 'K', 'M', 'J', 0x8a, 0x8b, 'G'
	opString1, opString4, opString8                    = 0x8c, 'X', 0x8d
	opBytes1, opBytes4, opBytes8                       = 'C', 'B', 0x8e
	opNone, opTrue, opFalse                            = 'N', 0x88, 0x89
	opTuple0, opTuple1, opTuple2, opTuple3, opTuple    = ')', 0x85, 0x86, 0x87, 't'
	opList, opAppend, opAppends                        = ']', 'a', 'e'
	opDict, opSetItem, opSetItems                      = '}', 's', 'u'
	opSet, opAddItems, opFrozenSet                     = 0x8f, 0x90, 0x91
	opStackGlobal, opReduce, opNewObject, opNewObjectX = 0x93, 'R', 0x81, 0x92
	opBuild, opMemoize, opGet1, opGet4                 = 'b', 0x94, 'h', 'j'
	opProtocol, opFrame                                = 0x80, 0x95
	opGlobal, opPersistentID                           = 'c', 'Q'
)

// object is a pickled value that is not an integer or a string. Those are int64 and string,
// and values that the export never looks at are nil.
type object struct {
	class string  // the name of this class or function, or of the one that created this object
	items []any   // a sequence's elements, a dict's alternating keys and values, or a call's arguments
	state *object // the attributes of an instance
	memo  int     // its number in the pickle's memo plus 1, or 0
}

// asObject returns v, or an empty object if v is something else.
func asObject(v any) *object {
	if o, ok := v.(*object); ok && o != nil {
		return o
	}
	return &object{}
}

// attribute returns an attribute of an instance, or nil.
func (o *object) attribute(name string) any {
	items := asObject(o.state).items
	for i := 0; i+1 < len(items); i += 2 {
		if items[i] == name {
			return items[i+1]
		}
	}
	return nil
}

// unpickler is the stack machine of pickle, which builds descriptions in place of objects.
type unpickler struct {
	rest        []byte
	stack, memo []any
	marks       []int
	bad         bool // the input has ended, or the stack does not fit an instruction
}

// unpickle decodes a pickle of protocol 4, and returns the offset of its last instruction.
func unpickle(p []byte) (value any, stop int, err error) {
	u := unpickler{rest: p}
	for {
		at := len(p) - len(u.rest)
		op := byte(u.number(1))
		if op == opStop && len(u.stack) == 1 && len(u.marks) == 0 {
			return u.stack[0], at, nil
		}
		if known := u.scalar(op) || u.container(op) || u.control(op); !known || u.bad {
			return nil, 0, fmt.Errorf("its pickle is invalid at byte %d", at)
		}
	}
}

func (u *unpickler) scalar(op byte) bool {
	switch op {
	case opInt1:
		u.push(int64(u.number(1)))
	case opInt2:
		u.push(int64(u.number(2)))
	case opInt4:
		u.push(int64(int32(u.number(4))))
	case opLong1:
		u.push(long(u.take(u.number(1))))
	case opLong4:
		u.push(long(u.take(u.number(4))))
	case opString1:
		u.push(string(u.take(u.number(1))))
	case opString4:
		u.push(string(u.take(u.number(4))))
	case opString8:
		u.push(string(u.take(u.number(8))))
	case opBytes1:
		u.skip(u.number(1))
	case opBytes4:
		u.skip(u.number(4))
	case opBytes8:
		u.skip(u.number(8))
	case opFloat:
		u.skip(8)
	case opNone, opTrue, opFalse:
		u.skip(0)
	default:
		return false
	}
	return true
}

func (u *unpickler) container(op byte) bool {
	switch op {
	case opTuple0, opList, opDict, opSet:
		u.push(&object{})
	case opTuple1, opTuple2, opTuple3:
		u.push(&object{items: u.pop(int(op-opTuple1) + 1)})
	case opTuple, opFrozenSet:
		u.push(&object{items: u.popMarked()})
	case opAppend:
		u.extend(u.pop(1))
	case opSetItem:
		u.extend(u.pop(2))
	case opAppends, opSetItems, opAddItems:
		u.extend(u.popMarked())
	case opStackGlobal:
		name, _ := u.pop(2)[1].(string)
		u.push(&object{class: name})
	case opNewObjectX:
		u.pop(1)
		fallthrough
	case opReduce, opNewObject:
		call := u.pop(2)
		made := &object{class: asObject(call[0]).class}
		if arguments := asObject(call[1]).items; len(arguments) == 1 { // as for torch.Size
			made.items = []any{arguments[0]}
		}
		u.push(made)
	case opBuild:
		state := asObject(u.pop(1)[0])
		asObject(u.top()).state = state
	default:
		return false
	}
	return true
}

func (u *unpickler) control(op byte) bool {
	switch op {
	case opProtocol:
		u.take(1)
	case opFrame:
		u.take(8)
	case opMark:
		u.marks = append(u.marks, len(u.stack))
	case opPop:
		u.pop(1)
	case opPopMark:
		u.popMarked()
	case opMemoize:
		u.memo = append(u.memo, u.top())
		asObject(u.top()).memo = len(u.memo)
	case opGet1:
		u.recall(u.number(1))
	case opGet4:
		u.recall(u.number(4))
	default:
		return false
	}
	return true
}

func (u *unpickler) take(n uint64) (p []byte) {
	if n > uint64(len(u.rest)) {
		u.bad = true
		return nil
	}
	p, u.rest = u.rest[:n], u.rest[n:]
	return p
}

func (u *unpickler) number(bytes uint64) uint64 {
	var p [8]byte
	copy(p[:], u.take(bytes))
	return binary.LittleEndian.Uint64(p[:])
}

// long decodes an integer in two's complement, or returns nil if it exceeds 64 bits.
func long(p []byte) any {
	if len(p) > 8 {
		return nil
	}
	var full [8]byte
	copy(full[8-len(p):], p)
	return int64(binary.LittleEndian.Uint64(full[:])) >> (8 * (8 - len(p)))
}

func (u *unpickler) push(v any) { u.stack = append(u.stack, v) }

func (u *unpickler) skip(n uint64) {
	u.take(n)
	u.push(nil)
}

func (u *unpickler) recall(n uint64) {
	u.bad = u.bad || n >= uint64(len(u.memo))
	if !u.bad {
		u.push(u.memo[n])
	}
}

// pop always returns n values. If the stack has too few, they are nil and u.bad is set.
func (u *unpickler) pop(n int) []any {
	values := make([]any, n)
	u.bad = u.bad || n > len(u.stack)
	if !u.bad {
		copy(values, u.stack[len(u.stack)-n:])
		u.stack = u.stack[:len(u.stack)-n]
	}
	return values
}

func (u *unpickler) top() any {
	u.bad = u.bad || len(u.stack) == 0
	if u.bad {
		return nil
	}
	return u.stack[len(u.stack)-1]
}

func (u *unpickler) popMarked() []any {
	last := len(u.marks) - 1
	u.bad = u.bad || last < 0 || u.marks[last] > len(u.stack)
	if u.bad {
		return nil
	}
	n := len(u.stack) - u.marks[last]
	u.marks = u.marks[:last]
	return u.pop(n)
}

func (u *unpickler) extend(values []any) {
	o := asObject(u.top())
	o.items = append(o.items, values...)
}
