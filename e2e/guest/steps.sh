#!/bin/bash
# Shell functions for the tests. Every script that runs in the guest starts with this file.
set -Eeuo pipefail
shopt -s inherit_errexit
trap 'echo "failed with status $?: $BASH_COMMAND" >&2' ERR
unset BASH_ENV

fail() {
  echo "$*" >&2
  exit 1
}

# expect WHAT GOT WANT
expect() { [[ $2 == "$3" ]] || fail "$1: got '$2', want '$3'"; }

# refused TEXT COMMAND... expects a command to fail and to print TEXT.
refused() {
  local output
  if output=$("${@:2}" 2>&1); then fail "succeeded: ${*:2}: $output"; fi
  [[ $output == *"$1"* ]] || fail "${*:2}: got '$output', want '$1' in it"
}

# go_test PROGRAM ARGUMENT... runs a test binary. If that hangs, it prints where each thread of the
# machine waits, because Go's own timeout does not fire once its runtime is stuck.
go_test() {
  local deadline=$((SECONDS + 660)) thread
  "$@" -test.v -test.timeout 10m &
  while kill -0 $! 2>/dev/null; do
    if ((SECONDS > deadline)); then
      for thread in /proc/[0-9]*/task/*; do
        [[ -e $thread/exe ]] || continue
        echo "$thread $(<"$thread/comm"): $(cut -d' ' -f2 "$thread/stack" | xargs)"
      done
      fail "$1 hangs"
    fi
    sleep 1
  done
  wait $!
}

# await COMMAND... waits until a command succeeds. The test's timeout is the only limit.
await() { until "$@" >/dev/null 2>&1; do sleep 0.2; done; }

# within TRIES COMMAND... is await with a limit, after which the machine can still be diagnosed.
within() {
  local try
  for ((try = 1; try < $1; try++)); do
    if "${@:2}" >/dev/null 2>&1; then return; fi
    sleep 1
  done
  "${@:2}"
}

# field KEY prints the values of a key in the indented JSON on standard input.
field() { sed -n "s/^ *\"$1\": //p" | sed 's/,$//; s/^"\(.*\)"$/\1/'; }

has_size() { [[ $(blockdev --getsize64 "$1") == "$2" ]]; }
has_exited() { [[ ! -e /proc/$1 ]]; }
drop_caches() { echo 3 >/proc/sys/vm/drop_caches; }

# pattern prints the name of a file with 4 MiB of random bytes.
pattern() {
  [[ -f /tmp/pattern ]] || head -c $((4 << 20)) /dev/urandom >/tmp/pattern
  echo /tmp/pattern
}

# put DEVICE OFFSET LENGTH [FLAGS] writes the start of the pattern past the page cache.
put() { dd if="$(pattern)" of="$1" seek="$2" bs="$3" count=1 oflag="seek_bytes,direct${4:+,$4}" status=none; }

# get DEVICE OFFSET LENGTH reads past the page cache.
get() { dd if="$1" skip="$2" bs="$3" count=1 iflag=skip_bytes,direct status=none; }

# holds DEVICE OFFSET LENGTH [FILE] compares a range with the start of a file, or of the pattern.
holds() { get "$1" "$2" "$3" | cmp -n "$3" - "${4:-$(pattern)}"; }

# check_blocks DEVICE covers large, unaligned and FUA writes, discard and write zeroes.
check_blocks() {
  local dev=$1 mib=$((1 << 20)) last
  last=$(($(blockdev --getsize64 "$dev") - 512))
  expect "logical block size" "$(blockdev --getss "$dev")" 512
  put "$dev" 0 $((4 * mib))
  put "$dev" "$last" 512 dsync
  put "$dev" $((4 * mib + 3584)) 1536
  holds "$dev" 0 $((4 * mib))
  holds "$dev" "$last" 512
  holds "$dev" $((4 * mib + 3584)) 1536
  holds "$dev" $((4 * mib)) 3584 /dev/zero
  blkdiscard -f -o $((3 * mib)) -l "$mib" "$dev" 2>/dev/null
  holds "$dev" $((3 * mib)) "$mib" /dev/zero
  blkdiscard -f -z -o $((mib + 512)) -l $((2 * mib - 512)) "$dev" 2>/dev/null
  holds "$dev" $((mib + 512)) $((2 * mib - 512)) /dev/zero
  holds "$dev" 0 $((mib + 512))
}

# check_fio DEVICE COUNT runs two concurrent jobs of COUNT mixed, unaligned writes, and verifies them.
check_fio() {
  fio --name=verify --filename="$1" --size=32M --offset_increment=32M --number_ios="$2" --numjobs=2 --thread --ioengine=libaio --direct=1 \
    --iodepth=32 --rw=randwrite --bssplit=512/30:4k/40:9k/20:256k/10 --blockalign=512 --serialize_overlap=1 \
    --verify=crc32c --verify_fatal=1 --verify_state_save=0 --output=/tmp/fio.log >/dev/null || fail "$(cat /tmp/fio.log)"
}

# make_fs ext4|xfs DEVICE formats a device and mounts it on /mnt.
make_fs() {
  case $1 in
    ext4) mkfs.ext4 -q -F -J size=4 "$2" >/dev/null ;;
    xfs) mkfs.xfs -q -f "$2" ;;
  esac
  mount -t "$1" "$2" /mnt
  : >/tmp/synced
}

# start_load writes files to /mnt in the background until check_fs. A file is listed in
# /tmp/synced once its fsync has returned. A second writer keeps the queues full.
start_load() {
  rm -f /tmp/stop /tmp/load.*
  in_background files write_files
  in_background churn churn
  await_progress
}

in_background() {
  (
    set +e
    (set -e; "$2")
    echo $? >"/tmp/load.$1"
  ) >>/tmp/load.log 2>&1 &
}

write_files() {
  local n=0 source
  source=$(pattern)
  while [[ ! -e /tmp/stop ]]; do
    n=$((n + 1))
    dd if="$source" of="/mnt/file$n" skip=$((n % 100)) bs=20001 count=$((n % 5 + 1)) conv=fsync status=none
    echo "$n" >>/tmp/synced
  done
}

churn() {
  while [[ ! -e /tmp/stop ]]; do
    dd if="$(pattern)" of=/mnt/churn bs=1M count=2 oflag=direct conv=notrunc status=none
  done
}

synced() { wc -l </tmp/synced; }

# await_progress waits until the load has synced more files, and fails if it has stopped.
await_progress() {
  local want=$(($(synced) + 5))
  while (($(synced) < want)); do
    [[ ! -e /tmp/load.files && ! -e /tmp/load.churn ]] || fail "the load has failed: $(cat /tmp/load.log)"
    sleep 0.2
  done
}

# check_fs ext4|xfs DEVICE stops the load, checks the file system, and compares every
# file whose fsync returned.
check_fs() {
  local n
  touch /tmp/stop
  await test -s /tmp/load.files -a -s /tmp/load.churn
  expect "exit statuses of the load ($(cat /tmp/load.log))" "$(cat /tmp/load.files /tmp/load.churn | xargs)" "0 0"
  umount /mnt
  drop_caches
  case $1 in
    ext4) e2fsck -fn "$2" >/tmp/fsck.log 2>&1 ;;
    xfs) xfs_repair -n "$2" >/tmp/fsck.log 2>&1 ;;
  esac || fail "$(cat /tmp/fsck.log)"
  mount -t "$1" "$2" /mnt
  while read -r n; do
    cmp -n $(((n % 5 + 1) * 20001)) "/mnt/file$n" /tmp/pattern 0 $((n % 100 * 20001))
  done </tmp/synced
  cmp -n 2M /mnt/churn /tmp/pattern
  fstrim /mnt
  umount /mnt
}

# attach NAME FLAG... attaches a volume and prints its device.
attach() { strake attach "$@" -o json | field device; }

# kill_daemon kills the daemon of the only attachment.
kill_daemon() {
  local pid
  pid=$(strake attach ls -o json | field pid)
  kill -9 "$pid"
  await has_exited "$pid"
}

# serve ARGUMENT... starts a gateway and waits until it is ready. Its output is in
# /tmp/gateway.json and its log in /tmp/gateway.log.
serve() {
  rm -f /tmp/gateway.json
  strake nvme serve "$@" -o json >/tmp/gateway.json 2>>/tmp/gateway.log &
  echo $! >/tmp/gateway.pid
  until grep -qs '^}' /tmp/gateway.json; do
    if has_exited $!; then fail "the gateway has exited: $(tail -n 5 /tmp/gateway.log)"; fi
    sleep 0.2
  done
}

# exported KEY prints a field of the gateway's output.
exported() { field "$1" </tmp/gateway.json | sed 's/\\"/"/g'; }

signal_gateway() { kill -s "$1" "$(cat /tmp/gateway.pid)"; }

# stop_gateway [SIGNAL] waits until the gateway and its guard have removed everything.
stop_gateway() {
  signal_gateway "${1:-TERM}"
  await has_exited "$(cat /tmp/gateway.pid)"
  await target_is_empty
}

target_is_empty() {
  [[ -z $(find /sys/kernel/config/nvmet/{ports,subsystems,hosts} /run/strake-nvme -mindepth 1 2>/dev/null) ]] &&
    ! compgen -G '/dev/ublk[bc][0-9]*' && ! compgen -G '/sys/block/nbd*/pid'
}

# namespace UUID waits for the device of a namespace and prints it.
namespace() {
  local dir
  while true; do
    for dir in /sys/block/nvme*; do
      if [[ -b /dev/${dir##*/} && $(cat "$dir/uuid" 2>/dev/null) == "$1" ]]; then
        echo "/dev/${dir##*/}"
        return
      fi
    done
    sleep 0.2
  done
}

# path_is ADDRESS STATE reports whether the path to a gateway is live and in an ANA state.
path_is() {
  local dir
  for dir in /sys/class/nvme/nvme*; do
    if grep -q "traddr=$1," "$dir/address" && [[ $(cat "$dir/state" "$dir"/nvme*/ana_state | xargs) == "live $2" ]]; then return; fi
  done
  return 1
}

# be_initiator loads the NVMe host drivers and names this host.
be_initiator() {
  modprobe -a nvme_tcp nvme_rdma
  echo nqn.2014-08.org.nvmexpress:uuid:2c1d1f4e-6a5b-4c1b-9d3e-000000000001 >/etc/nvme/hostnqn
  echo 2c1d1f4e-6a5b-4c1b-9d3e-000000000001 >/etc/nvme/hostid
}

# plug_in ADDRESS brings up the cable to the other machine, with soft-RoCE on it.
plug_in() {
  ip address add "$1/24" dev eth1
  ip link set eth1 mtu 9000 up
  modprobe rdma_rxe
  rdma link add rxe0 type rxe netdev eth1
}

# no_io_errors PATTERN fails if the kernel has logged an I/O error for a matching device.
no_io_errors() {
  if dmesg | grep -E "(error, dev|error on dev) $1|EXT4-fs error"; then fail "the kernel has logged I/O errors"; fi
}

# prepare_systemd sets up what systemd needs, and has it take over when the script ends.
prepare_systemd() {
  mkdir -p /usr/local/bin /etc/systemd/{system,network}
  ln -s /usr/bin/strake /usr/local/bin/strake
  cat >/etc/systemd/system/control.service <<END
[Unit]
DefaultDependencies=no
[Service]
ExecStart=/init serve
IgnoreSIGPIPE=no
[Install]
WantedBy=sysinit.target
END
  echo 2c1d1f4e6a5b4c1b9d3e000000000001 >/etc/machine-id
  ln -s /dev/null /etc/systemd/network/99-default.link # eth0 keeps its name
  systemd-sysusers
  systemctl --root=/ enable control.service remote-fs.target
  systemctl --root=/ mask getty.target systemd-{logind,firstboot}.service
  touch /run/boot-systemd
}

# property NAME UNIT... prints a property of systemd's units.
property() { systemctl show --value -p "$@"; }

is_mounted() { grep -q " $1 fuse.strake " /proc/mounts; }

# diagnose prints what explains a failure.
diagnose() {
  tail -n 15 /tmp/*.log /run/strake/*/log /run/strake/*/*/log {/root,/tmp/user}/.cache/strake/mount.log 2>/dev/null || true
  if [[ -d /run/systemd/system ]]; then journalctl --no-pager -n 150; systemctl --no-pager list-jobs; fi
}
