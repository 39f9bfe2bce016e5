package layout

// Purpose says what space on a device is needed for. Part of each device, the reserve, is withheld from client data
// so that a full cell can still delete, discard and rebuild. The purpose determines how much of the reserve an
// allocation may use. The numbers are part of the wire format and are frozen.
type Purpose uint8

// Purposes, in order of increasing access to the reserve.
const (
	ForData   Purpose = 0 // client writes
	ForUpkeep Purpose = 1 // maintenance: rebuild, rebalance, cleaning
	ForNeed   Purpose = 2 // essential writes: map pages, discards, relocated stripes, log tails
)

// Kept returns how many bytes of a device of the given size must remain free after an allocation for this purpose.
// That is 5% for data, and 2.5% for maintenance, which therefore never fills the reserve. The last 1% always stays
// free for the device's own index.
func (p Purpose) Kept(total uint64) uint64 {
	switch p {
	case ForUpkeep:
		return total / 40
	case ForNeed:
		return total / 100
	}
	return total / 20
}

// Warn reports whether shards take more than 85% of the space available to them.
func Warn(room, taken uint64) bool { return taken > room/20*17 }
