// Package tenant defines the replicated record of a tenant, and the quota rule.
//
// The state machine calls [Admit] in the command that would use more, and usage is derived from
// the volume records. Quotas are therefore exact under retries, races and leader changes.
// A tenant without a record has no limits.
package tenant
