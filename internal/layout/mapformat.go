package layout

// The format versions of the pages and the roots of the extent maps that this program writes.
const (
	MapPageVersion = 1
	MapRootVersion = 1
)
