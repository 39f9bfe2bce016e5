package status

import "fmt"

// Kinds of conditions. Alert rules name them, so they do not change.
const (
	kindLost                  = "segments_lost"
	kindAtRisk                = "segments_at_risk"
	kindDegraded              = "segments_degraded"
	kindBadShards             = "bad_shards"
	kindBadParity             = "bad_parity"
	kindRebuildStuck          = "rebuild_stuck"
	kindRecoveryBlocked       = "recovery_blocked"
	kindWritesBlocked         = "writes_blocked"
	kindNoSpace               = "no_space"
	kindDeviceFull            = "device_full"
	kindMemberDown            = "metadata_server_down"
	kindMemberBehind          = "metadata_server_behind"
	kindServerDown            = "server_down"
	kindServerRejected        = "server_rejected"
	kindServerUnreachable     = "server_unreachable"
	kindLinkFaulty            = "link_faulty"
	kindPathsBlocked          = "paths_blocked"
	kindDeviceFailed          = "device_failed"
	kindDeviceSlow            = "device_slow"
	kindDeviceCopied          = "device_copied"
	kindDeviceRefusing        = "device_refusing"
	kindDeviceUnused          = "device_unused"
	kindBackupFailing         = "backup_failing"
	kindNameServerDown        = "name_server_down"
	kindHostLoss              = "host_loss"
	kindUnsupportedFileSystem = "unsupported_file_system"

	kindWritesSlowed       = "writes_slowed"
	kindOutageBlocksWrites = "outage_blocks_writes"
	kindEmergencyReserve   = "emergency_reserve"
	kindServerReplaced     = "server_replaced"
	kindPolicyIncomplete   = "policy_incomplete"
	kindStandbyBehind      = "standby_behind"
	kindFilesNearlyFull    = "files_nearly_full"
	kindFilesUnchecked     = "files_unchecked"
	kindLocksNotShared     = "locks_not_shared"
	kindNamesUnreachable   = "name_server_unreachable"
	kindStoreUnreachable   = "store_unreachable"
	kindUpgradeUnfinished  = "upgrade_unfinished"
	kindHashesMissing      = "hashes_missing"
	kindNoServers          = "no_servers"
	kindNoRDMA             = "no_rdma"
	kindRDMAFallback       = "rdma_fallback"
	kindConnectionLimit    = "connection_limit"
	kindServerPausing      = "server_pausing"
	kindDomainLoss         = "domain_loss"
	kindSingleHost         = "single_host"
	kindSharedFileSystem   = "shared_file_system"
	kindUntestedFileSystem = "untested_file_system"
)

// problemKinds and warningKinds are exported as metrics even while their count is 0.
var (
	problemKinds = []string{kindLost, kindAtRisk, kindDegraded, kindBadShards, kindRebuildStuck, kindRecoveryBlocked, kindWritesBlocked,
		kindNoSpace, kindDeviceFull, kindMemberDown, kindMemberBehind, kindServerDown, kindServerRejected, kindServerUnreachable, kindLinkFaulty, kindPathsBlocked,
		kindDeviceFailed, kindDeviceSlow, kindDeviceCopied, kindDeviceRefusing, kindDeviceUnused, kindHostLoss, kindUnsupportedFileSystem, kindBackupFailing, kindNameServerDown}
	warningKinds = []string{kindWritesSlowed, kindEmergencyReserve, kindNoServers, kindSingleHost, kindSharedFileSystem, kindUntestedFileSystem, kindPolicyIncomplete,
		kindFilesNearlyFull, kindFilesUnchecked, kindLocksNotShared, kindNoRDMA, kindRDMAFallback, kindConnectionLimit, kindOutageBlocksWrites, kindStandbyBehind, kindUpgradeUnfinished,
		kindNamesUnreachable, kindStoreUnreachable, kindDomainLoss, kindHashesMissing, kindServerPausing}
)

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
