package coherence

// Rule names one thing that a mount does to keep the kernel's caches coherent. The names in parentheses
// below are behaviors of the kernel, which doc.go describes.
type Rule string

// The rules for names.
const (
	// UncachedNames lets the kernel cache no name unless the user enables name caching, so each step of a path
	// is a lookup. The node answers most of those from its own cache.
	UncachedNames Rule = "uncached-names"
	// VerifiedPath has an open make every lookup that the kernel may have left out, on any path to
	// the file. Unless every lookup matches what the kernel has cached, the open restarts: it fails with
	// ESTALE, and the kernel retries it with fresh lookups.
	VerifiedPath Rule = "verified-path"
	// NoticedChanges has a mount that caches names ask what other nodes have changed, and make the
	// kernel drop those names and attributes.
	NoticedChanges Rule = "noticed-changes"
	// OpenAhead applies to a restarted open: its lookup also opens the file, and its CREATE opens the file
	// if it exists. So the second attempt succeeds, or fails as on a local disk (one-restart).
	OpenAhead Rule = "open-ahead"
	// RecalledLookup answers a lookup that cannot reach the cell with its last known result
	// (failed-lookup). The request for attributes that follows fails instead.
	RecalledLookup Rule = "recalled-lookup"
	// DirectoryAlias gives a directory another node ID when it is found under a parent other than the one
	// that the kernel has cached (one-parent).
	DirectoryAlias Rule = "directory-alias"
	// OneNodeDatabase lets only one node at a time write or lock a database's shared memory.
	OneNodeDatabase Rule = "one-node-database"
)

// The rules for the node's own cache of names. Packages namelease and namecache have the protocol. A term
// is one generation of a node's cache, which is leased as a whole. A revocation takes one object out of it.
const (
	// LeasedNames has a node answer from its cache only during its lease, because a node that is
	// paused or partitioned is not notified of changes.
	LeasedNames Rule = "leased-names"
	// RecalledLease has a change wait until each node that caches the affected objects has dropped them, or
	// has no lease.
	RecalledLease Rule = "recalled-lease"
	// FreshTerm has a node empty its cache for each new term.
	FreshTerm Rule = "fresh-term"
	// RevokedFirst has a node apply the revocations in a reply before it uses that reply's lease. Its Watch
	// may not have delivered them, and a change does not wait for a node without a lease.
	RevokedFirst Rule = "revoked-first"
	// OvertakenGrant has a node cache nothing from a reply that a revocation has overtaken.
	OvertakenGrant Rule = "overtaken-grant"
	// GuardedChange has a node bypass the cache entries that its own change affects, and then drop them.
	GuardedChange Rule = "guarded-change"
	// CurrentGrant leases nothing that has changed since the state which the reply shows. Reads see
	// only what is durable, so that includes each change that waits for the log.
	CurrentGrant Rule = "current-grant"
	// BoundedLease ends each lease before the next name server can begin to serve.
	BoundedLease Rule = "bounded-lease"
)

// The rules for showing other nodes' changes.
const (
	// FreshAttributes invalidates the attributes once when a file has changed other than through this
	// kernel, and lets the kernel cache them again only after SettleTime without a change. An open then
	// asks twice in a row, and the kernel can discard the second reply only in favor of one that is at
	// least as new. Invalidating more often would not be safer, because each invalidation discards the
	// replies in flight (discarded-replies).
	FreshAttributes Rule = "fresh-attributes"
	// FreshPages lets an open keep the pages only if the pages of older versions are gone (late-drop).
	FreshPages Rule = "fresh-pages"
	// ExactSize is for a node without write leases, which takes the file's write lock at the open.
	// If the file has changed, the open restarts, so that the kernel has the exact size before it
	// writes.
	ExactSize Rule = "exact-size"
	// RefreshOnLock has each grant of a lock find out whether the file or its attributes have
	// changed, and wait for a refresh if so.
	RefreshOnLock Rule = "refresh-on-lock"
	// RefreshOnOpen has an open wait for the refresh of a changed file, if the kernel may have
	// discarded the open's replies.
	RefreshOnOpen Rule = "refresh-on-open"
	// RefreshSoon refreshes a file that is open for writing a second after it was seen to change.
	RefreshSoon Rule = "refresh-soon"
	// GrowthByRefresh lets no reply raise the kernel's size while a descriptor can write into the
	// pages (tail-zeroing). A refresh raises the size instead, and makes the kernel discard the reply.
	GrowthByRefresh Rule = "growth-by-refresh"
	// RaiseBeforeTruncation has a truncation wait for a refresh that is raising the size.
	RaiseBeforeTruncation Rule = "raise-before-truncation"
)

// The rules for writes.
const (
	// WriteThroughPages leaves writes in the kernel's pages, or under its own rules for O_DIRECT,
	// so that it keeps a node's descriptors and mappings coherent. For a descriptor to which the
	// mount has given direct I/O, the mount drops the pages itself.
	WriteThroughPages Rule = "write-through-pages"
	// OvertakenPages has a write wait until the kernel has dropped those of its pages that a read
	// may have filled with older bytes (early-unlock).
	OvertakenPages Rule = "overtaken-pages"
	// GuardedWrite keeps the write-back of an overtaken page from undoing the write.
	GuardedWrite Rule = "guarded-write"
	// AppendAtEnd puts an append at the file's end, whatever size the kernel holds
	// (cached-attributes).
	AppendAtEnd Rule = "append-at-end"
	// DirectAppend gives a descriptor that appends direct I/O if it can, so that no page has an
	// append in the wrong place. The kernel's size then covers each append when it returns.
	DirectAppend Rule = "direct-append"
	// WholeAppend keeps the write lease until the system call of an append has ended (split-writes,
	// inode-lock).
	WholeAppend Rule = "whole-append"
	// OrderedPieces serves the pieces of a direct append in the kernel's order (split-writes).
	OrderedPieces Rule = "ordered-pieces"
)

// The rules for mappings.
const (
	// OrderedWriteBack answers a write-back at once (anonymous-write-back), but keeps it ahead of
	// all later requests for the file's content.
	OrderedWriteBack Rule = "ordered-write-back"
	// MergedWriteBack writes back only the bytes that a mapping has changed: see package pagemerge.
	MergedWriteBack Rule = "merged-write-back"
	// WriteBackOnUnlock has the kernel write a file's pages back before an exclusive lock ends.
	WriteBackOnUnlock Rule = "write-back-on-unlock"
	// DrainedQueue counts a page as dropped only when the mount has received all write-backs that were in
	// the kernel's queue by then (late-write-back).
	DrainedQueue Rule = "drained-queue"
)

// Rules returns all rules.
func Rules() []Rule {
	return []Rule{
		UncachedNames, VerifiedPath, NoticedChanges, OpenAhead, RecalledLookup, DirectoryAlias, OneNodeDatabase,
		LeasedNames, RecalledLease, FreshTerm, RevokedFirst, OvertakenGrant, GuardedChange, CurrentGrant, BoundedLease,
		FreshAttributes, FreshPages, ExactSize, RefreshOnLock, RefreshOnOpen, RefreshSoon,
		GrowthByRefresh, RaiseBeforeTruncation,
		WriteThroughPages, OvertakenPages, GuardedWrite, AppendAtEnd, DirectAppend, WholeAppend, OrderedPieces,
		OrderedWriteBack, MergedWriteBack, WriteBackOnUnlock, DrainedQueue,
	}
}
