package csi

import (
	"errors"
	"fmt"
	"strings"

	"golang.org/x/sys/unix"
	"k8s.io/utils/exec"

	"strake/internal/errs"
	"strake/node/export/attach"
)

const repairHint = "take a snapshot, then attach the volume to a machine and run e2fsck or xfs_repair"

// preen makes the safe repairs that a boot would, if ext4 has recorded errors. It outlasts the
// call's deadline, or else a long check would never finish.
func (n *node) preen(device attach.Attachment) {
	const uncorrected = 4 // lower exit statuses mean that the file system is clean now
	out, err := n.mounter.Exec.Command("e2fsck", "-p", device.Device).CombinedOutput()
	if exit, ok := errors.AsType[exec.ExitError](err); ok && exit.ExitStatus() < uncorrected {
		n.log.Info("repaired a file system", "volume", device.Name, "output", string(out))
		err = nil
	} else if err != nil {
		err = fmt.Errorf("e2fsck: %w: %.500s; try: %s", err, strings.Join(strings.Fields(string(out)), " "), repairHint)
	}
	n.report(damageNote, device, err)
}

// report records a problem for NodeGetVolumeHealth, or clears it if problem is nil.
func (n *node) report(subject string, device attach.Attachment, problem error) {
	text := ""
	if problem != nil {
		text = problem.Error()
	}
	if err := errors.Join(problem, n.note(subject, device.Name).set(text)); err != nil {
		n.log.Warn("a file system needs attention", "volume", device.Name, "err", err)
	}
}

// explainMount names the cause of a failed mount.
func explainMount(device attach.Attachment, form string, err error) error {
	if device.ReadOnly && !mountable(device, form) && mountable(device, form, "norecovery") {
		return errs.New(errs.Conflict, "", "its %s was mounted when the snapshot was taken, and the journal can't be replayed on a read-only snapshot", form).
			WithHint("restore the snapshot to a claim; or set mountOptions: [norecovery], which omits the latest changes")
	}
	text := err.Error()
	if _, output, ok := strings.Cut(text, "Output: "); ok {
		text = output
	}
	return errs.New(errs.Conflict, "mount its "+form, "%s", strings.Join(strings.Fields(text), " ")).
		WithHint("check mountOptions and the node's kernel log; if it is damaged, " + repairHint)
}

// mountable tries read-only options without attaching the result anywhere.
func mountable(device attach.Attachment, form string, flags ...string) bool {
	fd, err := unix.Fsopen(form, unix.FSOPEN_CLOEXEC)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	if form == formXFS {
		flags = append(flags, "nouuid")
	}
	for _, flag := range append(flags, "ro") {
		err = errors.Join(err, unix.FsconfigSetFlag(fd, flag))
	}
	return err == nil && unix.FsconfigSetString(fd, "source", device.Device) == nil && unix.FsconfigCreate(fd) == nil
}
