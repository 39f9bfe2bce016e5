// Package rpcpolicy defines for each RPC which roles may call it, how it is confined to a tenant, and whether
// it is audited. Packages rpc, tenancy and audit enforce that.
package rpcpolicy
