#!/bin/bash
# Shell functions for TestRDMA. The machine 192.0.2.1 has the cell, and 192.0.2.2 is its client.
export STRAKE_CELL=192.0.2.1:7400
mib=$((1 << 20))

counter() { cat "/sys/class/infiniband/rxe0/ports/1/hw_counters/$1"; }

# start_server N [FLAG...] starts a chunk server.
start_server() {
  mkdir -p "/tmp/device$1"
  strake-rdma chunkd serve --device "/tmp/device$1" --listen "192.0.2.1:741$1" --metrics "127.0.0.1:910$1" --domain "z/r/h$1" \
    --calibrate=false --capacity 2GiB --trusted-fabric "${@:2}" >>"/tmp/server$1.log" 2>&1 &
  echo $! >"/tmp/server$1.pid"
}

# signal_server SIGNAL N
signal_server() { kill "-$1" "$(<"/tmp/server$2.pid")"; }

# prints TEXT COMMAND... expects a command to print TEXT, whatever its exit status.
prints() {
  local output
  output=$("${@:2}" 2>&1) || true
  [[ $output == *"$1"* ]] || fail "${*:2}: got '$output', want '$1' in it"
}

# check COMMAND... runs a function that may exit, for await.
check() { ("$@"); }

start_cell() {
  strake-rdma ca init --name server >/dev/null
  strake-rdma meta serve --dir /tmp/meta --listen "$STRAKE_CELL" --shard-length 8MiB >/tmp/meta.log 2>&1 &
  for n in 1 2 3 4; do start_server $n; done
  await check prints '4 up' strake-rdma status
}

# new_volume SIZE_IN_MIB replaces the volume v, and makes /tmp/data, its future content.
new_volume() {
  strake-rdma volume rm v --yes --now >/dev/null 2>&1 || true
  strake-rdma volume create v --size "$1MiB" --k 2 --m 1 >/dev/null
  head -c $(($1 * mib)) /dev/urandom >/tmp/data
}

import() { strake-rdma volume import v /tmp/data --yes "$@"; }
compare() { strake-rdma volume export v - "$@" | cmp - /tmp/data; }

# begin_import [FLAG...] starts to import /tmp/data, and returns after half of it. The rest waits for resume.
begin_import() {
  rm -f /tmp/pipe /tmp/half /tmp/resume /tmp/status
  mkfifo /tmp/pipe
  local half=$(($(stat -c %s /tmp/data) / 2))
  { head -c $half /tmp/data; touch /tmp/half; await test -e /tmp/resume; tail -c +$((half + 1)) /tmp/data; } >/tmp/pipe &
  { strake-rdma volume import v - --yes "$@" </tmp/pipe && echo 0 >/tmp/status || echo $? >/tmp/status; } >/tmp/client.log 2>&1 &
  await test -e /tmp/half
}

# begin_export [FLAG...] starts to compare the volume, and returns after its first MiB. The rest waits for resume.
begin_export() {
  rm -f /tmp/pipe /tmp/half /tmp/resume /tmp/status
  mkfifo /tmp/pipe
  strake-rdma volume export v - "$@" >/tmp/pipe 2>/tmp/client.log &
  echo $! >/tmp/client.pid
  {
    { dd bs=$mib count=1 iflag=fullblock status=none; touch /tmp/half; await test -e /tmp/resume; cat; } </tmp/pipe |
      cmp - /tmp/data && echo 0 >/tmp/status || echo 1 >/tmp/status
  } &
  await test -e /tmp/half
}

resume() { touch /tmp/resume; }

# finish waits for the import or export to succeed.
finish() {
  resume
  await test -s /tmp/status
  expect "exit status; $(cat /tmp/client.log)" "$(</tmp/status)" 0
}

# keep_reading starts a client that lives through the following faults, and checks what it reads every second.
keep_reading() {
  rm -rf /tmp/stop /tmp/stopped /tmp/wrong /tmp/small && mkdir -p /tmp/small /mnt/small
  head -c $((mib / 2)) /dev/urandom >/tmp/small/file
  local name=small$RANDOM@1
  strake-rdma dataset import $name /tmp/small --k 2 --m 1 >/dev/null
  modprobe fuse
  strake-rdma mount $name /mnt/small --direct --foreground >/tmp/reader.log 2>&1 &
  await test -e /mnt/small/file
  while [[ ! -e /tmp/stop ]]; do
    dd if=/mnt/small/file bs=$mib iflag=direct status=none | cmp - /tmp/small/file || touch /tmp/wrong
    sleep 1
  done >/tmp/reads.log 2>&1 && touch /tmp/stopped &
}

# reads_over_rdma reports whether a whole file has arrived over RDMA in the next seconds.
reads_over_rdma() {
  local before
  before=$(counter rcvd_pkts)
  sleep 3
  (($(counter rcvd_pkts) - before >= mib / 2 / 4096))
}

stop_reading() {
  touch /tmp/stop
  await test -e /tmp/stopped
  await umount /mnt/small
  [[ ! -e /tmp/wrong ]] || fail "a read has failed: $(cat /tmp/reads.log)"
}
