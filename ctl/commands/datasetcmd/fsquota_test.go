package datasetcmd

import (
	"os"
	"testing"

	"strake/internal/skiptest"
)

func TestQuotasAreSetListedAndSeenThroughTheMount(t *testing.T) {
	needFUSE(t)
	setUp(t, nil)
	unmountAtEnd(t, "a")
	shell(t, refuses+`
		export LC_ALL=C; me=$(id -u)
		strake fs create runs --size 64MiB; strake fs create kv --size 64MiB --cache; strake mount runs a
		grep " $PWD/a " /proc/mounts | grep -q noatime
		refuses 1 "No space" fallocate -l 65M a/file
		truncate -s 1G a/file
		refuses 0 "no quotas" strake fs quota ls runs
		strake fs quota set runs --default --bytes 2MiB --names 5
		refuses 0 "bytes unlimited, names 5" strake fs quota set runs --user 61001 --bytes 0
		strake fs quota set runs --user "$(id -un)" --names 2
		refuses 0 "bytes 1.0 MiB, names 2" strake fs quota set runs --user $me --bytes 1M
		refuses 0 61001 strake fs quota ls runs
		refuses 1 "quota exceeded" fallocate -l 2M a/file
		refuses 1 "quota exceeded" dd if=/dev/zero of=a/file bs=64k count=17
		refuses 1 "quota exceeded" mkdir a/second a/third
		refuses 0 '"used_bytes": 1048576' strake fs quota ls ./a -o json
		refuses 0 '"quota_bytes": 1048576' strake fs usage runs -o json
		exec 3<a/file; rm a/file
		refuses 0 "1.0 MiB in removed files" strake fs show runs
		refuses 1 "quota exceeded" dd if=/dev/zero of=a/file bs=4k count=1
		exec 3<&-
		strake fs quota rm runs --user $me; strake fs quota ls runs; mkdir a/third a/fourth

		refuses 1 "there is no quota of user" strake fs quota rm runs --user $me
		refuses 1 "knows no group" strake fs quota set runs --group no-such-group --names 1
		refuses 1 "a cache has no quotas" strake fs quota set kv --default --names 1
		refuses 1 "not in the mount" strake fs quota ls /
		refuses 2 "exactly one" strake fs quota set runs --user 1 --default --names 1
		refuses 2 "exactly one" strake fs quota set runs --user 1 --user 2 --names 1
		refuses 2 "less than a byte" strake fs quota set runs --user 1 --bytes 0.4
		refuses 0 "names 1500000" strake fs quota set runs --user 1 --names 1.5M
		refuses 0 '"file_system": "runs"' strake fs quota set runs --user 1 --names 1 -o json
		refuses 2 "not the path of a mount" strake fs quota set ./a --default --names 1
		refuses 2 "not the path of a mount" strake fs quota rm $PWD/a --default
		refuses 2 "--bytes" strake fs quota set runs --default`)
}

func TestOnlyRootGivesAFileToAGroupThatHasNoRoomForIt(t *testing.T) {
	needFUSE(t)
	if os.Geteuid() != 0 {
		skiptest.Missing(t, "it needs root")
	}
	setUp(t, nil)
	unmountAtEnd(t, "a")
	shell(t, refuses+`
		export LC_ALL=C
		strake fs create runs --size 64MiB; strake fs quota set runs --group 62000 --bytes 1MiB --names 3; strake fs quota ls runs
		strake mount runs a; cd a
		member() { setpriv --reuid 61001 --regid 61001 --groups 62000 "$@"; }
		member sh -c 'head -c 600K /dev/zero | tee first >second; touch third fourth fifth'
		member chgrp 62000 first
		refuses 1 "quota exceeded" member chgrp 62000 second
		member chgrp 62000 third fourth
		refuses 1 "quota exceeded" member chgrp 62000 fifth
		chgrp 62000 second
		member chgrp 62000 second; member chgrp 61001 second`)
}

func TestASubdirectoryIsNotReachedByALinkThatItsOwnerCannotFollow(t *testing.T) {
	needFUSE(t)
	if os.Geteuid() != 0 {
		skiptest.Missing(t, "it needs root")
	}
	setUp(t, nil)
	unmountAtEnd(t, "a")
	unmountAtEnd(t, "b")
	shell(t, refuses+`
		strake fs create runs --size 64MiB; strake mount runs a
		install -d -o 61002 -m 700 a/private; mkdir -p a/private/jobs/one
		link() { ln -s $1 a/$2; chown -h $3:$3 a/$2; }
		link private/jobs direct 61001; link private above 61001; link private/jobs own 61002; link own indirect 61001
		for path in direct above above/jobs indirect; do refuses 1 "link of user 61001" strake mount runs b --subdir $path; done
		strake mount runs b --subdir own; test -d b/one`)
}

func TestADirectorysQuotaIsSetListedAndShownByDf(t *testing.T) {
	needFUSE(t)
	setUp(t, nil)
	unmountAtEnd(t, "a")
	unmountAtEnd(t, "b")
	shell(t, refuses+`
		export LC_ALL=C
		strake fs create runs --size 64MiB; strake fs create kv --size 64MiB --cache; strake mount runs a
		mkdir -p "a/teams/ml team/data"; head -c 1M /dev/zero | tee a/outside >"a/teams/ml team/data/old"
		refuses 0 "it has 1.0 MiB and 2 names" strake fs quota set runs --dir "teams/ml team/" --bytes 4MiB
		refuses 0 "bytes 4.0 MiB, names 9" strake fs quota set runs --dir "/teams/ml team" --names 9
		strake mount runs b --subdir "teams/ml team"
		space() { df -k --output=size,used,avail,itotal,iused "$1" | tail -1 | xargs; }
		for dir in b b/data/old "a/teams/ml team"; do test "$(space "$dir")" = "4096 1024 3072 9 2"; done
		test "$(space a/teams)" = "65536 2048 63488 20000000 5"
		refuses 1 "cross-device" ln a/outside "a/teams/ml team/link"
		mv a/outside "a/teams/ml team/moved"
		refuses 1 "quota exceeded" dd if=/dev/zero of=b/large bs=1M count=3
		refuses 0 '"path": "/teams/ml team"' strake fs quota ls runs -o json
		refuses 0 '"kind": "directory"' strake fs quota ls ./b/data -o json

		refuses 1 "cannot lie inside another" strake fs quota set runs --dir teams --bytes 1G
		refuses 1 "cannot lie inside another" strake fs quota set runs --dir "teams/ml team/data" --bytes 1G
		refuses 1 "without its mount point" strake fs quota set runs --dir $PWD/a/teams --bytes 1G
		refuses 1 "not a directory" strake fs quota set runs --dir "teams/ml team/moved" --bytes 1G
		refuses 1 "size of the file system" strake fs quota set runs --dir / --bytes 1G
		refuses 1 "a cache has no quotas" strake fs quota set kv --dir / --bytes 1G
		refuses 1 "with / or ./" strake fs quota ls a/teams
		refuses 1 "no quota of its own" strake fs quota rm runs --dir teams
		refuses 2 "exactly one" strake fs quota set runs --dir teams --user 1 --names 1
		strake fs quota rm runs --dir "teams/ml team"
		dd if=/dev/zero of=b/large bs=1M count=3; ln "a/teams/ml team/moved" a/link
		refuses 0 "no quotas" strake fs quota ls runs; strake fs check runs`)
}
