package state

import (
	"reflect"

	"strake/meta/state/internal/codec"
)

// Version is the newest version of commands and state that this program understands. The first type, field or
// value added after a release raises it by one. Every addition is marked with that number:
//
//   - A new command type has a method `since() uint32`. So does a command with a new value in an old field;
//     its method returns the number only when that value is set.
//   - A new field of a command or record has the tag `since:"N"`, and is omitted while it is zero.
//   - The new shapes are listed in testdata (`go test ./meta/state -rewrite`).
//
// Released commands never change in any other way. New behavior needs a new type, or a field that selects it.
//
// A command is encoded with the lowest version that supports all its contents. The state has the highest
// version of the commands that changed it, and its snapshots record that version. A program therefore reads
// everything that older programs wrote, and returns a Version error only for what it does not understand. The
// leader proposes no command above the state's version, except to raise that version.
//
// The state's version is also the cell's format level. A leader raises it to at least 11. Beyond that, only
// forming or finalizing the cell raises it; see package version.
//
// Versioning began at 2. Commands of versions 1 and 2 are both encoded as version 1.
const Version = 14

// newer is implemented by commands whose type, or one of whose values, was added in a later version.
type newer interface{ since() uint32 }

// Since returns the lowest version that supports everything in the command.
func Since(cmd Command) uint32 {
	v := uint32(codec.FirstVersion)
	if n, ok := cmd.(newer); ok {
		v = n.since()
	}
	if kinds[cmd.Type()].marked {
		v = max(v, codec.NewestIn(reflect.ValueOf(cmd)))
	}
	return v
}
