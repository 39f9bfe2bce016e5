package main

import (
	"fmt"
	"slices"
	"strings"
)

// forUsers are the packages that docs/guides/go-client.md offers to programs. Every other public package is frozen.
var forUsers = []string{
	"strake/client",
	"strake/client/admin",
	"strake/client/archive",
	"strake/client/checkpoint",
	"strake/client/dataset",
	"strake/client/dataset/s3input",
	"strake/client/filesys",
	"strake/client/metrics",
	"strake/client/s3",
	"strake/client/stats",
}

// checkFrozen returns an error if a frozen package has gained a name. A new field of an existing type is
// allowed, with its protobuf getter, because a released message or record cannot be extended anywhere else.
func (d difference) checkFrozen() error {
	allowed := map[string]bool{}
	for _, line := range d.added {
		name, rest, _ := strings.Cut(line, " ")
		if strings.HasPrefix(rest, "field ") {
			dot := strings.LastIndex(name, ".")
			typ, field := name[:dot], name[dot+1:]
			isNewType := slices.Contains(d.added, typ+" type struct")
			allowed[name] = !isNewType
			allowed[typ+".Get"+field] = !isNewType
		}
	}
	var list strings.Builder
	for _, line := range d.added {
		name, _, _ := strings.Cut(line, " ")
		if listOf(line) == frozenList && !allowed[name] {
			fmt.Fprintf(&list, "  + %s\n", line)
		}
	}
	if list.Len() == 0 {
		return nil
	}
	return fmt.Errorf("frozen packages have new names:\n%s"+
		"Move them under an internal directory; new services and messages go into a package for their subject, like internal/pb/standbypb.\n"+
		"If a name cannot be anywhere else, like a new metadata command, add its lines to api/frozen.txt by hand", &list)
}
