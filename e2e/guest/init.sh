#!/bin/bash
# PID 1 of the guest. It sets up the system, then runs the scripts that arrive on the
# control port, one after another, and ends each one's output with its exit status.
# After a script has created /run/boot-systemd it hands over to systemd, whose
# service `/init serve` reports the end of that script and runs the later ones.
# If a script has mounted a disk on /new, that becomes the root, and lasts through a reboot.
export PATH=/usr/bin HOME=/root LC_ALL=C

serve() {
  local status=0 script
  cd /root || exit
  while [[ ! -e /run/boot-systemd ]] && printf '\n@exit %d\n' "$status" >&3 && read -r script <&3; do
    base64 -d <<<"$script" >/run/script
    BASH_ENV=/steps.sh bash /run/script </dev/null >&3 2>&1 3>&-
    status=$?
  done 3<>"$(compgen -G '/dev/vport*')"
}

if [[ ${1:-} == serve ]]; then
  serve
  exit
fi
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs dev /dev
mount -t tmpfs -o mode=1777 tmp /tmp
mount -t tmpfs run /run
ln -s /proc/self/fd /dev/fd
modprobe -a virtio_pci virtio_console virtio_net virtio_rng configfs
mount -t configfs configfs /sys/kernel/config

# QEMU's user network shows the host's loopback as 10.0.2.2. The cell's servers advertise
# themselves as localhost, so that name leads to them on both sides.
ip -batch - <<END
link set lo up
address add 10.0.2.15/24 dev eth0
link set eth0 up
END
echo '10.0.2.2 localhost' >/etc/hosts

until compgen -G '/dev/vport*' >/dev/null; do sleep 0.05; done
serve

# systemd's sandboxes need a root that is not the initramfs.
[[ -d /new ]] || mount --mkdir -t tmpfs -o mode=755 root /new
[[ -e /new/init ]] || cp -a /{bin,etc,init,lib,lib64,mnt,root,sbin,steps.sh,tmp,usr} /new
mkdir -p /new/{dev,proc,run,sys,var/tmp}
exec switch_root /new /usr/lib/systemd/systemd
