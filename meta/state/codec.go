package state

import (
	"bytes"
	"fmt"
	"reflect"

	"strake/internal/errs"
	"strake/meta/state/internal/codec"
)

// Encode returns a command's encoding: the version (1 byte, see Since), the type (1 byte), and the fields as
// deterministic CBOR. Keys are the numbers in the field tags, except that a geometry uses "K" and "M". Equal
// commands have equal encodings.
func Encode(cmd Command) []byte {
	body, err := codec.Marshal(cmd)
	if err != nil {
		panic(fmt.Sprintf("encode command %T: %v", cmd, err)) // a bug: CBOR cannot encode the type
	}
	return append([]byte{byte(Since(cmd)), byte(cmd.Type())}, body...)
}

// Decode parses a command. It rejects unknown types, versions and fields, because a server must not apply the
// log past a command that it does not understand. It also rejects non-canonical encodings.
func Decode(b []byte) (Command, error) {
	const op = "decode command"
	if len(b) > MaxCommandBytes {
		return nil, errs.New(errs.TooLarge, op, "%d bytes, at most %d", len(b), MaxCommandBytes)
	}
	if len(b) < 2 {
		return nil, errs.New(errs.Corrupt, op, "%d bytes", len(b))
	}
	if b[0] < codec.FirstVersion || b[0] > Version {
		return nil, errs.New(errs.Version, op, "version %d, this program reads %d to %d", b[0], codec.FirstVersion, Version).WithHint(codec.NewerProgram)
	}
	k := kinds[b[1]]
	if k.decode == nil {
		return nil, errs.New(errs.Version, op, "unknown command type %d", b[1]).WithHint(codec.NewerProgram)
	}
	cmd, err := k.decode(b[2:])
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(Encode(cmd)[1:], b[1:]) {
		return nil, errs.New(errs.Corrupt, op, "type %d: the encoding is not canonical", b[1])
	}
	return cmd, nil
}

// kind describes one command type to the codec.
type kind struct {
	decode func([]byte) (Command, error)
	zero   Command
	marked bool // some field has a since tag
}

func of[T Command]() kind {
	var zero T
	return kind{decode: decodeAs[T], zero: zero, marked: codec.HasMarks(reflect.TypeFor[T]())}
}

// kinds lists all commands by type. It is immutable.
var kinds = [1 << 8]kind{
	TypeFormCell:         of[FormCell](),
	TypeRegisterServer:   of[RegisterServer](),
	TypeUpdateDevices:    of[UpdateDevices](),
	TypeSetServerState:   of[SetServerState](),
	TypeOpenSession:      of[OpenSession](),
	TypeCloseSession:     of[CloseSession](),
	TypeExpireSession:    of[ExpireSession](),
	TypeCreateVolume:     of[CreateVolume](),
	TypeResizeVolume:     of[ResizeVolume](),
	TypeRemoveVolume:     of[RemoveVolume](),
	TypeUndeleteVolume:   of[UndeleteVolume](),
	TypePurgeVolume:      of[PurgeVolume](),
	TypeAcquireLease:     of[AcquireLease](),
	TypeReleaseLease:     of[ReleaseLease](),
	TypeAllocateSegments: of[AllocateSegments](),
	TypeOpenSegments:     of[OpenSegments](),
	TypeDropSegments:     of[DropSegments](),
	TypeSealSegments:     of[SealSegments](),
	TypeCloseEpoch:       of[CloseEpoch](),
	TypeRecordRoot:       of[RecordRoot](),
	TypeMarkFinalized:    of[MarkFinalized](),
	TypeReplaceShard:     of[ReplaceShard](),
	TypeMarkDeleted:      of[MarkDeleted](),
	TypeMarkLost:         of[MarkLost](),
	TypeMarkSound:        of[MarkSound](),
	TypeChangeDevices:    of[ChangeDevices](),
	TypeRemoveServer:     of[RemoveServer](),
	TypeSetClass:         of[SetClass](),
	TypeRemoveClass:      of[RemoveClass](),
	TypeReserve:          of[Reserve](),
	TypeRenewReservation: of[RenewReservation](),
	TypeEndReservation:   of[EndReservation](),
	TypeRestoreCell:      of[RestoreCell](),
	TypeRecordMember:     of[RecordMember](),
	TypeCreateSnapshots:  of[CreateSnapshots](),
	TypeRemoveSnapshot:   of[RemoveSnapshot](),
	TypeCloneVolume:      of[CloneVolume](),
	TypeRollbackVolume:   of[RollbackVolume](),
	TypePinSnapshot:      of[PinSnapshot](),
	TypeUnpinSnapshot:    of[UnpinSnapshot](),
	TypeHoldTag:          of[HoldTag](),
	TypeMarkTagReady:     of[MarkTagReady](),
	TypeFreeSegments:     of[FreeSegments](),
	TypeRebalance:        of[Rebalance](),
	TypeFlattenVolume:    of[FlattenVolume](),
	TypeAdoptShards:      of[AdoptShards](),
	TypeMarkBadParity:    of[MarkBadParity](),
	TypeMoveVolume:       of[MoveVolume](),
	TypeSetVolumeQoS:     of[SetVolumeQoS](),
	TypeRaiseFloor:       of[RaiseFloor](),
	TypeSetGeometry:      of[SetGeometry](),
	TypeRenameVolume:     of[RenameVolume](),
	TypeRenameSnapshot:   of[RenameSnapshot](),
	TypeUpdateTables:     of[UpdateTables](),
	TypeEvictTag:         of[EvictTag](),
	TypeCancelEviction:   of[CancelEviction](),
	TypeAdoptSnapshot:    of[AdoptSnapshot](),
	TypeRetireTenant:     of[RetireTenant](),
	TypeCompactSnapshots: of[CompactSnapshots](),
}

func decodeAs[T Command](b []byte) (Command, error) {
	var c T
	if err := codec.Unmarshal(b, &c); err != nil {
		return nil, codec.DecodeError(err, fmt.Sprintf("decode command type %d", c.Type()))
	}
	return c, nil
}
