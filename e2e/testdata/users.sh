#!/bin/bash
# For TestUsersOfASharedMachine. It runs as the first process of new mount, network and PID
# namespaces, so its daemons and mounts end with it.
set -eu
[ $$ = 1 ]
exec 3<"$1"
mount -t tmpfs -o mode=755 tmpfs /etc
mount -t tmpfs -o mode=755 tmpfs /run
cd /run
cat <&3 >strake
chmod 755 strake
ip link set lo up
ip addr add 192.0.2.1/32 dev lo
printf '%s\n' root:x:0:0::/run:/bin/sh strake:x:900:900::/run:/bin/sh >/etc/passwd
export PATH=/run:$PATH HOME=/nonexistent STRAKE_CELL=192.0.2.1:7400
failed=0 alice=2001 bob=2002

as() { setpriv --reuid "$1" --regid "$1" --clear-groups "${@:2}"; }
# says TEXT COMMAND...: the command prints the text or, with ! in front of it, does not.
says() {
	local out want=0 got=0
	out=$("${@:2}" 2>&1 | tr -s ' \n' ' ')
	[[ $1 != !* ]] || want=1
	[[ $out == *"${1#!}"* ]] || got=1
	[ $got = $want ] || { echo "${*:2}: want '$1', got: ${out:0:2000}"; failed=1; }
}
start() { "$@" >>log 2>&1 & }
# await COMMAND...: repeats it until it succeeds, or the last daemon has exited.
await() {
	until "$@" >/dev/null 2>&1; do
		kill -0 $! || { cat log; exit 1; }
		sleep 0.1
	done
}

umask 027
strake ca init --name first >/dev/null
install -d -o 900 meta
says chunk/first as 900 strake ca show /etc/strake/credentials/chunk
chmod 750 /etc/strake/credentials
says "no permission to read" as 900 strake meta serve --dir meta --listen $STRAKE_CELL
says "no permission to read" as 900 strake ca show /etc/strake/credentials
says "who may not read /etc/strake" strake doctor --offline --role meta
chmod 755 /etc/strake /etc/strake/credentials

start as 900 strake meta serve --dir meta --listen $STRAKE_CELL
await strake tenant ls
for i in 1 2; do
	mkdir d$i
	start strake chunkd serve --device d$i --listen 192.0.2.1:741$i --domain z/r/$i --calibrate=false
	await bash -c "strake status | grep ' $i up'"
done
says "with sudo" as $alice strake volume ls
install -d files
echo private | install -m 644 /dev/stdin files/f
strake tenant create vision >/dev/null
strake tenant create speech >/dev/null
strake dataset import vision/faces@v1 files >/dev/null
strake ca token --role node --tenant vision,speech 2>/dev/null | strake server join --name gpu >/dev/null
start strake agent serve --map-user $alice=vision --map-user $bob=speech --metrics 127.0.0.1:9420
await grep "is listening on" log
says 755 stat -c %a /run/strake-agent
chmod 755 /run/strake-agent

says vision/faces as $alice strake volume ls
says private as $alice strake dataset cat faces@v1 f
says vision/new as $alice strake volume create new --size 1MiB
says client/uid$alice.gpu strake audit --tenant vision
says "!problem cell" as $alice strake doctor --role node
says "!vision" as $bob strake volume ls
says "may not act for" as $bob env STRAKE_TENANT=vision strake volume ls
says "to no tenant" as 2003 strake volume ls

strake mount faces@v1 own --user $alice:$alice >/dev/null
strake mount faces@v1 open --user $alice:$alice --allow-other >/dev/null
says private as $alice cat own/f
says "Permission denied" as $bob cat own/f
says private as $bob cat open/f

scrape='exec 3<>/dev/tcp/127.0.0.1/9420; printf "GET /metrics HTTP/1.0\r\n\r\n" >&3; grep ^strake <&3'
says vision/faces as 900 bash -c "$scrape"
says strake_agent_connections as $bob bash -c "$scrape"
says "!faces" as $bob bash -c "$scrape"
says "!job_name" as $bob bash -c "$scrape"
umount own open

# The removal of a node's first tenant does not keep its agent from serving the others.
strake tenant create gone >/dev/null
strake ca issue --role node --tenant gone,vision --name gpu2 --out gpu2 >/dev/null
strake tenant rm gone --yes >/dev/null
start strake agent serve --credentials gpu2 --socket second.sock --map-user $bob=gone --map-user $alice=vision
await grep "listening on second.sock" log
says vision/faces as $alice env STRAKE_AGENT=second.sock strake volume ls
says "gone was removed" as $bob env STRAKE_AGENT=second.sock strake volume ls
[ $failed = 0 ]
