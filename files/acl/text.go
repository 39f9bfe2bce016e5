package acl

import (
	"strconv"
	"strings"
)

// String returns the long text form of acl(5), with numeric IDs. tar reads that form.
func (a ACL) String() string {
	var text strings.Builder
	for e := range a.Entries() {
		text.WriteString(e.String() + "\n")
	}
	return text.String()
}

// String returns a text such as "user:1001:rw-".
func (e Entry) String() string {
	class := map[Tag]string{Owner: "user", NamedUser: "user", OwningGroup: "group", NamedGroup: "group", Mask: "mask", Others: "other"}[e.Tag]
	id := ""
	if e.isNamed() {
		id = strconv.FormatUint(uint64(e.ID), 10)
	}
	rights := [...]string{"---", "--x", "-w-", "-wx", "r--", "r-x", "rw-", "rwx"}[e.Rights&allRights]
	return class + ":" + id + ":" + rights
}
