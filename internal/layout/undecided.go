package layout

import (
	"fmt"
	"strconv"
	"strings"
)

// The metadata stores why a volume's recovery is blocked as a text. From release 0.6.0 on, that text begins with
// the servers that did not answer, if there were any. The metadata leader can then tell an outage from damage.
const noAnswerFrom = "no answer from server "

// BlockedBySilence prefixes the reason for a blocked recovery with the list of servers that did not answer.
func BlockedBySilence(servers []ServerID, reason string) string {
	if len(servers) == 0 {
		return reason
	}
	var ids []string
	for _, id := range servers {
		ids = append(ids, fmt.Sprint(uint64(id)))
	}
	return noAnswerFrom + strings.Join(ids, ", ") + ": " + reason
}

// SilentServers returns the servers that a result of BlockedBySilence lists. It returns nil for any other text.
func SilentServers(reason string) (servers []ServerID) {
	rest, prefixed := strings.CutPrefix(reason, noAnswerFrom)
	if !prefixed {
		return nil
	}
	list, _, _ := strings.Cut(rest, ":")
	for text := range strings.SplitSeq(list, ", ") {
		if id, err := strconv.ParseUint(text, 10, 64); err == nil {
			servers = append(servers, ServerID(id))
		}
	}
	return servers
}
