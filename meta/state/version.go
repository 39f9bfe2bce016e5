package state

import (
	"reflect"

	"strake/meta/state/internal/codec"
)

// Version counts what a program knows of commands and of the state. The first type,
// field or value that is added after a release raises it by one. All that is new is marked with that number:
//
//   - a type of command has a method `since() uint32`; so has one with a new value in
//     an old field, which gives the number when the value is set;
//   - a field, of a command or of a record of the state, has the tag `since:"N"`, and
//     is left out while it is zero;
//   - the new shapes are listed in testdata (`go test ./meta/state -rewrite`).
//
// What stands is never changed otherwise: a command that is to do something else is a
// new type, or has a field that says so.
//
// A command is written under the lowest version that knows all that is in it, and the
// state takes the highest version of the commands that changed it, which its snapshots
// carry. So a program of version N reads all that programs of lower versions wrote, and
// refuses, with the kind Version, exactly what it does not know. A leader proposes a
// command of a version that the state does not have yet only when all members read it.
//
// Version 1 grew until 2 began to be counted: commands of both are under 1.
const Version = 10

// newer is a command that programs of lower versions don't know, by its type or by a
// value in it.
type newer interface{ since() uint32 }

// Since gives the lowest version whose programs know all that is in the command.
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
