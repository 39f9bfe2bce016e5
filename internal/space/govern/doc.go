// Package govern makes the metadata leader's decisions about space: how much room each volume
// has, what an allocation may take, which collectors must work, and whether a refused write keeps
// waiting. It is pure, and time is an argument. Package meta/space feeds it from the
// leader's state.
//
// A volume has a [Limit] for its tier, and another if its tenant has a quota. Space is short when
// the room of either is less than its headroom. The volumes with the most garbage then bear the cost: they
// must collect their garbage, slow their writes, and are refused segments before other volumes are.
//
// A tier keeps room for reservations, and for the [Work] that was accepted: drains, changes of
// geometry and moves. Writes get only the space that remains after both.
//
// A write that is refused waits. If its own collector cannot help, a shortage begins, in which every writer returns its
// unused space and measures again. The write fails only if that frees nothing.
//
// A [Core] keeps only the collectors' recent reports. A new leader gets them again.
package govern
