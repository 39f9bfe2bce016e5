// Package space decides how much space each volume may take, and which garbage collectors must
// work when it is short (docs/architecture.md#back-pressure).
//
// A volume's room is the least of what its tier has free, less what is reserved for other
// volumes, and what its tenant's quota leaves. Space is short when the room is less than the
// headroom. The volumes with the most garbage then collect it and slow their writes, and they are
// refused segments before their neighbours are. A writer that is refused waits for as long as the
// [Governor] knows of space that is being freed.
//
// The Governor keeps only the collectors' recent reports. A new leader gets them again.
package space
