package export

import "strake/client"

// Position returns the position of the export's current handle.
func (v *Volume) Position() client.Position { return v.handle.Load().Position() }
