package remount

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"os"
	"slices"
	"strconv"
	"syscall"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"strake/files/fusemount"
	"strake/internal/errs"
)

// A connection to a mount's socket carries one request and one reply. Either end may be of a later release, so their fields keep their
// meaning, and unknown ones are ignored.

// Request asks a mount to execute a program.
type Request struct {
	Program string `json:"program"`
	// IfOutdated leaves a mount alone that already runs the program's file.
	IfOutdated bool `json:"if_outdated,omitempty"`
}

// Result describes the process that serves a mount after a Request.
type Result struct {
	PID     int    `json:"pid,omitempty"`
	Version string `json:"version,omitempty"`
	// Unchanged says that the mount was not outdated.
	Unchanged bool `json:"unchanged,omitempty"`
}

type reply struct {
	Result
	// Refusal is the message of an error, or empty.
	Refusal string    `json:"refusal,omitempty"`
	Kind    errs.Kind `json:"kind,omitempty"`
	Hint    string    `json:"hint,omitempty"`
}

func refusalOf(err error) reply {
	return reply{Refusal: err.Error(), Kind: errs.KindOf(err), Hint: errs.HintOf(err)}
}

// addressOf returns the socket of the mount with a device number. The socket is in the abstract namespace,
// so it disappears when its process exits.
func addressOf(device string) *net.UnixAddr {
	return &net.UnixAddr{Net: "unix", Name: "@strake/mount/" + device}
}

// peerOf returns the process at the other end of a socket.
func peerOf(conn *net.UnixConn) (*unix.Ucred, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}
	var peer *unix.Ucred
	controlErr := raw.Control(func(fd uintptr) { peer, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	return peer, errors.Join(controlErr, err)
}

// Mount is an entry of the mount table.
type Mount struct {
	Name, Dir string
	// Device is its device number, which its bind mounts share.
	Device string
	// User is the UID of the user who mounted it.
	User int
}

// Mounts returns the mounts of datasets and file systems, oldest first. It sends no request to any mount,
// so it never blocks.
func Mounts() (list []Mount, _ error) {
	table, err := procfs.GetMounts()
	if err != nil {
		return nil, errs.As(err, errs.Unavailable, "read the mount table")
	}
	for _, entry := range table {
		if entry.FSType == fusemount.Type {
			user, _ := strconv.Atoi(entry.SuperOptions["user_id"]) // Every FUSE mount has it.
			name, dir := fusemount.Unescape(entry.Source), fusemount.Unescape(entry.MountPoint)
			list = append(list, Mount{Name: name, Dir: dir, Device: entry.MajorMinorVer, User: user})
		}
	}
	return list, nil
}

// At returns the newest mount in list whose mount point is dir.
func At(list []Mount, dir string) (_ Mount, found bool) {
	for _, m := range slices.Backward(list) {
		if m.Dir == dir {
			return m, true
		}
	}
	return Mount{}, false
}

// deviceOf returns the device number of the mount on a directory, or "" if the directory has just been
// unmounted.
func deviceOf(dir string) string {
	list, _ := Mounts()
	m, _ := At(list, dir)
	return m.Device
}

// checkProgram refuses a program that a mount would have to read from itself. The mount checks this too,
// but the command must refuse first, because pathFor may replace the path.
func checkProgram(program, device string) error {
	if fusemount.PassesThrough(program, device) {
		return errs.New(errs.Conflict, "", "%s lies on the mount, which cannot serve its own program", program).
			WithHint("the mount goes on as before; copy the program to a local disk, and run the command from there")
	}
	return nil
}

// Restart sends a request to a mount, and returns once the mount serves requests again.
func Restart(ctx context.Context, m Mount, request Request) (Result, error) {
	if err := checkProgram(request.Program, m.Device); err != nil {
		return Result{}, err
	}
	conn, err := net.DialUnix("unix", nil, addressOf(m.Device))
	if err != nil {
		return Result{}, errs.New(errs.Unavailable, "", "no process answers for it").WithHint("unmount it, and mount it again; " +
			"a mount cannot restart if its process has ended, is older than release 0.6.0, runs in another container, or has --trace or --salvage")
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	server, err := peerOf(conn)
	if err != nil || int(server.Uid) != m.User && m.User != 0 { // Root can mount for any user.
		return Result{}, errs.New(errs.PermissionDenied, "", "a process of another user answers for it")
	}
	if m.User == 0 && os.Geteuid() == 0 {
		request.Program, err = pathFor(server, request.Program)
		if err != nil {
			return Result{}, err
		}
	}
	_ = json.NewEncoder(conn).Encode(request) // A mount that refuses the user does not read it.
	var r reply
	err = json.NewDecoder(conn).Decode(&r)
	switch {
	case ctx.Err() != nil:
		return Result{}, errs.Wrap(ctx.Err(), "wait for the restart, which goes on")
	case errors.Is(err, syscall.ECONNRESET): // The mount has not read the request.
		return Result{}, errs.New(errs.Busy, "", "its process was being replaced, by another restart or after a crash").WithHint("run the command again")
	case err != nil:
		return Result{}, errs.New(errs.Unavailable, "", "its process has ended during the restart").
			WithHint("a mount in the background goes on with its former program; the mount's log has the cause")
	case r.Refusal != "":
		return Result{}, &errs.Error{Kind: r.Kind, Message: r.Refusal, Hint: r.Hint}
	}
	return r.Result, nil
}
