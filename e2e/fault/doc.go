// Package fault injects network and disk faults into containers from the host, using rules in a container's
// network namespace and files on its volume.
//
// Every fault can be undone with Heal, Widen or Free. Heal and Free may be called when there is no fault.
// Rules go only in the INPUT chain, so a rule at one end cuts one direction.
package fault
