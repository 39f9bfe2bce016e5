package agent

import (
	"context"

	"strake/internal/call"
	"strake/proto/agent"
)

// A mount reads ahead less while the chunk servers throttle its class or report many waiting connections.
// Behind an agent, the mount does not see their replies, so the agent forwards these signals.

// encodePressure returns the body of the reply to a read with agent.ReportPressure.
func encodePressure(ctx context.Context) []byte {
	var bits byte
	if call.WasThrottled(ctx) {
		bits |= agent.Throttled
	}
	if call.WasCrowded(ctx) {
		bits |= agent.Crowded
	}
	if bits == 0 {
		return nil
	}
	return []byte{bits}
}

// notePressure records a body from encodePressure for the request of ctx.
func notePressure(ctx context.Context, body []byte) {
	if len(body) == 0 {
		return
	}
	if body[0]&agent.Throttled != 0 {
		call.NoteThrottled(ctx)
	}
	if body[0]&agent.Crowded != 0 {
		call.NoteCrowded(ctx)
	}
}
