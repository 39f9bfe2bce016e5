package standby

import (
	"strings"
	"testing"

	"strake/client/archive/internal/follow"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/versions"
)

func TestEveryMisnamedTagIsNamed(t *testing.T) {
	tag := versions.Archive{Kind: format.KindTag}
	plan := follow.Plan{Misnamed: []versions.Version{{Archive: tag, Name: "v1"}, {Archive: tag, Name: "v3"}}}
	if err := new(job).describe(follow.Replica{}, nil, plan); err == nil || !strings.Contains(err.Error(), "@v1, @v3") {
		t.Errorf("got %v", err)
	}
}
