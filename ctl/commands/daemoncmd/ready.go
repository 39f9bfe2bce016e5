package daemoncmd

import (
	"log/slog"

	"github.com/coreos/go-systemd/v22/daemon"
)

// announceReady reports to systemd that a server has started. Without systemd it does nothing.
func announceReady(log *slog.Logger) {
	if _, err := daemon.SdNotify(false, daemon.SdNotifyReady); err != nil {
		log.Warn("cannot report readiness to systemd", "err", err)
	}
}
