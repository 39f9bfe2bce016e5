package client

import (
	"fmt"
)

// Position identifies a handle and says how far its writes were acknowledged. A
// program that keeps it outside its own memory can continue after a crash with
// OpenOptions.Resume. The fields are meant to be stored, not interpreted.
type Position struct {
	Volume uint64 `json:"volume"` // the volume's id
	Token  uint64 `json:"token"`  // names a writer across its restarts; 0 if the cell does not track it
	Epoch  uint64 `json:"epoch"`  // epoch of the writer's lease; never decreases
	Seq    uint64 `json:"seq"`    // the last acknowledged stripe, or a snapshot's last stripe; never decreases
}

// Position returns the handle's position. It covers every write that has been acknowledged.
func (v *Volume) Position() Position { return Position(v.h.Position()) }

// Err returns why a writer has stopped, such as ErrLeaseLost, or nil while the handle
// works. It does no I/O.
func (v *Volume) Err() error { return v.h.Map.Err() }

// ID returns the cell's id, as `strake status` prints it. Positions are valid within one cell.
func (c *Cell) ID() string { return fmt.Sprintf("%016x", uint64(c.session.Cell())) }
