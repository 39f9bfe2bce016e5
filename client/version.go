package client

import "strake/client/internal/extent"

// The format versions of the map pages and map roots that this library writes.
//
// Deprecated: They exist for `strake version`. Applications do not need them.
const (
	MapPageVersion = extent.PageVersion
	MapRootVersion = extent.RootVersion
)
