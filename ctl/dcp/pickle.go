package dcp

import (
	"encoding/binary"
	"fmt"
)

// pickler appends instructions to a pickle. torch.load accepts them with weights_only.
type pickler []byte

func (p pickler) op(ops ...byte) pickler { return append(p, ops...) }

func (p pickler) global(module, name string) pickler {
	return fmt.Appendf(p.op(opGlobal), "%s\n%s\n", module, name)
}

func (p pickler) text(s string) pickler {
	return append(binary.LittleEndian.AppendUint32(p.op(opString4), uint32(len(s))), s...)
}

func (p pickler) integer(n int64) pickler {
	return binary.LittleEndian.AppendUint64(p.op(opLong1, 8), uint64(n))
}

func (p pickler) integers(list []int64) pickler {
	p = p.op(opMark)
	for _, n := range list {
		p = p.integer(n)
	}
	return p.op(opTuple)
}

// recall pushes an object that the pickle has built.
func (p pickler) recall(o *object) pickler {
	return binary.LittleEndian.AppendUint32(p.op(opGet4), uint32(o.memo-1))
}
