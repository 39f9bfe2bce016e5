package fleet

import (
	"strake/internal/layout"
	"strake/internal/version"
)

// Levels holds the format levels that a chunk server reports.
type Levels struct {
	// Newest is the highest level that the server supports.
	Newest version.Level
	// Stored is the level that its devices may hold. It exceeds the cell's level after the metadata
	// was restored from a backup that is older than the finalization.
	Stored version.Level
}

// LevelReport is a registration or a heartbeat.
type LevelReport interface {
	GetNewestLevel() uint32
	GetFormatLevel() uint32
}

// SetLevels records the levels that a server reports.
func (l *Liveness) SetLevels(id layout.ServerID, r LevelReport) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.levels[id] = Levels{Newest: version.Level(r.GetNewestLevel()), Stored: version.Level(r.GetFormatLevel())}
}

// Levels returns a server's levels, and whether it has reported them in this term.
func (l *Liveness) Levels(id layout.ServerID) (Levels, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	levels, ok := l.levels[id]
	return levels, ok
}
