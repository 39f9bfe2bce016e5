package activity

import (
	"fmt"

	"strake/client"
	"strake/internal/layout"
)

// This file provides the text with which both the commands and the console describe a cell.

// NotReady is the health of a cell that has no fault, but no chunk server either. Programs still get "healthy" for that.
const NotReady = "not ready"

// HealthText returns a cell's health as people see it.
func HealthText(health string, serversUp uint32) string {
	if health == "healthy" && serversUp == 0 {
		return NotReady
	}
	return health
}

// RoomText says how much more data fits. It is empty if the leader's release does not report that.
func RoomText(s client.CellStatus) string {
	if s.RoomGeometry == "" {
		return ""
	}
	text := fmt.Sprintf("room for %s more", layout.SizeText(s.RoomBytes))
	if s.RoomBytes > 0 && len(s.Tiers) == 0 { // Tiers can differ in their geometry.
		text += " at " + s.RoomGeometry
	}
	return text + lackOfServers(s)
}

// lackOfServers completes "room for 0 B more" if the cause is too few servers. The health already says so if there are none.
func lackOfServers(s client.CellStatus) string {
	g, err := layout.ParseGeometry(s.RoomGeometry)
	isFilled := s.UsedBytes+s.ReservedBytes+s.OtherBytes+s.GuaranteedBytes > s.TotalBytes/100*94 // Writes fail at 95%.
	switch {
	case err != nil || s.RoomBytes > 0 || s.ServersUp == 0 || s.ServersUp > uint32(g.M):
		return ""
	case s.ServersUp+s.ServersDown > 1:
		return fmt.Sprintf(" until %d chunk servers are up", g.M+1)
	case isFilled || s.Segments > 0: // A single server works if it has several devices.
		return ""
	}
	return " until the cell has a second chunk server or device"
}

// CanLoseText says which failures the data and the metadata survive now. It returns "" if the status does not say.
func CanLoseText(s client.CellStatus) string {
	if s.MetadataCoverText == "" {
		return s.CanLoseText
	}
	return s.CanLoseText + "; " + s.MetadataCoverText
}

// StateText returns a volume's state or health as people see it. Programs get "lost" also while servers are merely offline.
func StateText(state string) string {
	if state == "lost" {
		return "unreadable"
	}
	return state
}
