package client

import (
	"testing"

	"strake/client/admin"
	"strake/client/internal/reader"
	"strake/internal/identity"
)

func TestTheConstantsThatAreSpelledOutForGoDocAreRight(t *testing.T) {
	if MaxBatchRanges != reader.MaxBatchRanges {
		t.Errorf("MaxBatchRanges is %d, want %d", MaxBatchRanges, reader.MaxBatchRanges)
	}
	if admin.AllTenants != identity.AllTenants {
		t.Errorf("AllTenants is %q, want %q", admin.AllTenants, identity.AllTenants)
	}
}
