#!/bin/bash
# Runs util-linux's mount on an fstab of its own. It must run in a private mount namespace.
set -euxo pipefail

# Where /sbin is a link to /usr/bin, it must keep its programs.
mkdir sbin former a b 'c d' home data later
mount --bind /sbin former
ln -s "$PWD"/former/* sbin
ln -sf "$(command -v strake)" sbin/mount.strake
ln -sf "$(command -v strake)" sbin/mount.fuse.strake
mount --bind sbin /sbin
export LIBMOUNT_UTAB=$PWD/utab
trap 'umount -l a b "c d" ./home data later 2>/dev/null || true' EXIT
mounts() { findmnt -rn -t fuse.strake -o TARGET | grep -c "^$PWD/" || true; }

strake fs create home --size 1GiB
cell=$STRAKE_CELL
export STRAKE_CELL=$UNRESPONSIVE_CELL # Each line must find the cell through its options.
echo "cell = '$cell'" >strake.toml
config=config=$PWD/strake.toml
cat >fstab <<END
home:/          $PWD/a      strake      cell="$cell,$cell",_netdev,nofail,x-systemd.automount 0 0
home:/my\040dir $PWD/c\040d fuse.strake cell=$cell,ro,noexec,noatime 0 0
home:/          $PWD/b      strake      cell=$cell,subdir=my\040dir,cache-names=1s 0 0
home            $PWD/home   strake      defaults,cell=$cell 0 0
ds@v1/train     $PWD/data   strake      cell=$cell,direct,credentials=none 0 0
home:/          $PWD/later  strake      $config,noauto,user 0 0
END

mount -T fstab -f -v "$PWD/a" | grep 'strake mount'
test "$(mounts)" = 0
output=$(mount -T fstab -n -o user=0:0 "$PWD/a" 2>&1)
test -z "$output"
install -D /bin/true 'a/my dir/true'
for _ in first second; do
  mount -T fstab -a
  test "$(mounts)" = 5
done
b/true
cmp b/true 'home/my dir/true'
diff -r src/train data
refuses 126 'Permission denied' 'c d/true'
refuses 1 'Read-only' touch 'c d/new'
refuses 32 'already mounted' mount -T fstab "$PWD/a"
refuses 1 'cannot change' mount -T fstab -o remount,ro "$PWD/a"
strake remount 'c d'
cmp b/true 'c d/true'

refuses 1 'unknown option' mount -t strake -o "cell=$cell,hard" home:/ later
refuses 32 'does not exist' mount -t strake -o "cell=$cell" home:/missing later
refuses 32 "$PWD/missing" mount -t strake -o "cell=$cell,credentials=$PWD/missing" home:/ later
refuses 32 'timed out after 300ms' mount -t strake -o mount-timeout=300ms home:/ later
# autofs lets only its own process group reach the directory. The command and the mount's process are
# both in that while they wait for the cell, and no process of a finished mount is.
in_group() { pgrep -c -g 0 -f -- "--source=.* $PWD/$1\$" || true; }
seen=0
for _ in {1..10}; do # On a busy machine, a mount can give up before it is seen.
  mount -t strake home:/ "$PWD/later" &
  while ((seen != 2)) && kill -0 $!; do seen=$(in_group later); done
  if wait $!; then exit 1; fi
  if ((seen == 2)); then break; fi
done
test "$seen" = 2
test "$(in_group a)" = 0
mount -n -s -t strake -o "cell=$cell,hard" 'home:/my dir' later # as autofs calls it
later/true
umount later
STRAKE_CELL='' mount -T fstab "$PWD/later"

umount a b 'c d' ./home data later
test "$(mounts)" = 0
