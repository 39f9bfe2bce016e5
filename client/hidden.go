package client

import (
	"strake/client/internal/session"
	"strake/client/internal/writer"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/network"
)

// Exported declarations use these names, so that go doc does not point users to packages that they
// cannot import. The types cannot move here, because the packages below this one use them.
type (
	typedError  = errs.Error
	errorKind   = errs.Kind
	volumeID    = layout.VolumeID
	snapshotID  = layout.SnapshotID
	cellID      = layout.CellID
	logPosition = layout.Seq
	blockedCall = session.Waiting
	dialer      = network.Network
	completion  = writer.Completion
)
