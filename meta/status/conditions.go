package status

import "fmt"

// Kinds of conditions. Alert rules name them, so they do not change.
var (
	kindLost                  = problemKind("segments_lost")
	kindAtRisk                = problemKind("segments_at_risk")
	kindDegraded              = problemKind("segments_degraded")
	kindBadShards             = problemKind("bad_shards")
	kindBadParity             = problemKind("bad_parity")
	kindRebuildStuck          = problemKind("rebuild_stuck")
	kindRecoveryBlocked       = problemKind("recovery_blocked")
	kindWritesBlocked         = problemKind("writes_blocked")
	kindNoSpace               = problemKind("no_space")
	kindDeviceFull            = problemKind("device_full")
	kindMemberDown            = problemKind("metadata_server_down")
	kindMemberBehind          = problemKind("metadata_server_behind")
	kindServerDown            = problemKind("server_down")
	kindServerRejected        = problemKind("server_rejected")
	kindServerUnreachable     = problemKind("server_unreachable")
	kindServerNotReady        = problemKind("server_not_ready")
	kindLinkFaulty            = problemKind("link_faulty")
	kindPathsBlocked          = problemKind("paths_blocked")
	kindDeviceFailed          = problemKind("device_failed")
	kindDeviceSlow            = problemKind("device_slow")
	kindDeviceCopied          = problemKind("device_copied")
	kindDeviceRefusing        = problemKind("device_refusing")
	kindDeviceUnused          = problemKind("device_unused")
	kindBackupFailing         = problemKind("backup_failing")
	kindNameServerDown        = problemKind("name_server_down")
	kindHostLoss              = problemKind("host_loss")
	kindUnsupportedFileSystem = problemKind("unsupported_file_system")

	kindWritesSlowed       = warningKind("writes_slowed")
	kindOutageBlocksWrites = warningKind("outage_blocks_writes")
	kindEmergencyReserve   = warningKind("emergency_reserve")
	kindServerReplaced     = warningKind("server_replaced")
	kindPolicyIncomplete   = warningKind("policy_incomplete")
	kindStandbyBehind      = warningKind("standby_behind")
	kindFilesNearlyFull    = warningKind("files_nearly_full")
	kindFilesUnchecked     = warningKind("files_unchecked")
	kindLocksNotShared     = warningKind("locks_not_shared")
	kindNamesUnreachable   = warningKind("name_server_unreachable")
	kindStoreUnreachable   = warningKind("store_unreachable")
	kindUpgradeUnfinished  = warningKind("upgrade_unfinished")
	kindHashesMissing      = warningKind("hashes_missing")
	kindNoServers          = warningKind("no_servers")
	kindNoRDMA             = warningKind("no_rdma")
	kindRDMAFallback       = warningKind("rdma_fallback")
	kindConnectionLimit    = warningKind("connection_limit")
	kindServerPausing      = warningKind("server_pausing")
	kindDomainLoss         = warningKind("domain_loss")
	kindSingleHost         = warningKind("single_host")
	kindSharedFileSystem   = warningKind("shared_file_system")
	kindUntestedFileSystem = warningKind("untested_file_system")
	kindSharedHost         = warningKind("shards_share_host")
)

// problemKinds and warningKinds list every kind above. Each is exported as a metric even while its count is 0.
var problemKinds, warningKinds []string

func problemKind(name string) string {
	problemKinds = append(problemKinds, name)
	return name
}

func warningKind(name string) string {
	warningKinds = append(warningKinds, name)
	return name
}

// conditions collects what is wrong with a cell, for status and for the metrics.
// A sentence may be followed by a newline and what to do about it.
type conditions struct {
	problems []condition // make the cell degraded: status exits 1
	warnings []condition // do not affect the cell's health
	tenant   string      // set while the method about runs a check
}

// condition is one finding. Its kind is a fixed word in snake_case, and becomes a
// metric's label.
type condition struct {
	kind, text string
	tenant     string // the tenant that it concerns, who may see it; if empty, only administrators see it
	tenantText string // if not empty, the tenant sees it instead of text
}

// about runs a check whose findings a tenant may see.
func (c *conditions) about(tenant string, check func()) {
	c.tenant = tenant
	check()
	c.tenant = ""
}

func (c *conditions) problem(kind, format string, args ...any) {
	c.problems = append(c.problems, condition{kind: kind, text: fmt.Sprintf(format, args...), tenant: c.tenant})
}

func (c *conditions) warning(kind, format string, args ...any) {
	c.warnings = append(c.warnings, condition{kind: kind, text: fmt.Sprintf(format, args...), tenant: c.tenant})
}

// summarize returns the texts of the first conditions of a list, and counts the rest.
func summarize(list []condition) (texts []string) {
	for i, c := range list {
		if i == maxProblems-1 && len(list) > maxProblems {
			return append(texts, fmt.Sprintf("and %d more", len(list)-i))
		}
		texts = append(texts, c.text)
	}
	return texts
}
