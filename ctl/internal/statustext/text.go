package statustext

import (
	"fmt"

	"strake/client"
	"strake/internal/layout"
)

// NotReady is the health of a cell that has no fault, but no chunk server either. Programs still get "healthy" for that.
const NotReady = "not ready"

// Health returns a cell's health as people see it.
func Health(health string, serversUp uint32) string {
	if health == "healthy" && serversUp == 0 {
		return NotReady
	}
	return health
}

// Room says how much more data fits. It is empty if the leader's release does not report that.
func Room(s client.CellStatus) string {
	if s.RoomGeometry == "" {
		return ""
	}
	text := fmt.Sprintf("room for %s more", layout.SizeText(s.RoomBytes))
	if s.RoomBytes > 0 && len(s.Tiers) == 0 { // Tiers can differ in their geometry.
		text += " at " + s.RoomGeometry
	}
	return text
}
