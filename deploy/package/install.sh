#!/bin/sh
# Usage: install.sh BINARY SHARE PREFIX [DESTDIR]
#
# Installs strake under DESTDIR/PREFIX, for `make install` and `make dist`. SHARE
# holds the generated man pages, completions and notices. Run it in the source root.
set -eu
umask 022
binary=$1 share=$2 prefix=${3%/}
case $3 in
  /*) to=${4:-}$prefix ;;
  *) echo "install: PREFIX must be an absolute path, not '$3'" >&2; exit 1 ;;
esac

# Existing directories keep their modes, which `install -d` would reset.
put() { mkdir -p "$(dirname "$to/$3")" && install -m "$1" "$2" "$to/$3"; }

put 755 "$binary" bin/strake
put 644 deploy/package/sysusers.conf lib/sysusers.d/strake.conf
put 644 deploy/udev/61-strake.rules lib/udev/rules.d/61-strake.rules
put 644 deploy/package/strake.toml share/strake/strake.toml
put 644 deploy/package/needrestart.conf share/strake/needrestart.conf
put 644 deploy/alerts/strake.rules.yml share/strake/strake.rules.yml
for file in deploy/dashboards/*.json; do
  put 644 "$file" "share/strake/dashboards/${file##*/}"
done
for file in deploy/slurm/burst_buffer.* deploy/slurm/strake*; do
  case $file in *.*) mode=644 ;; *) mode=755 ;; esac
  put $mode "$file" "share/strake/slurm/${file##*/}"
done
(cd "$share" && find . -type f) | while read -r file; do
  put 644 "$share/$file" "share/$file"
done
case $binary in *-rdma)
  deploy/package/notices-rdma.sh >"$to/share/doc/strake/THIRD_PARTY_NOTICES_RDMA" ;;
esac
deploy/package/manual.sh "$to/share/doc/strake"

# mount(8) looks for its helpers only in /sbin, which is /usr/sbin on current distributions. An
# installation in /usr/local links them there too, unless a package has done so.
sbin=${4:-}/sbin
mkdir -p "$to/sbin"
for helper in mount.strake mount.fuse.strake; do
  ln -sf ../bin/strake "$to/sbin/$helper"
  if [ "$prefix" = /usr/local ] && [ -w "$sbin" ] && [ ! -e "$sbin/$helper" ]; then
    ln -sf "$prefix/sbin/$helper" "$sbin/$helper"
  fi
done
if [ -z "${4:-}" ] && [ ! -e /sbin/mount.strake ]; then
  echo "install: to mount from fstab or autofs, link $prefix/sbin/mount.strake into /sbin"
fi

command=$prefix/bin/strake
case $command in *' '*) command=\"$command\" ;; esac
command=$(printf %s "$command" | sed 's/[\\&|]/\\&/g; s/%/%%/g')
mkdir -p "$to/lib/systemd/system"
for unit in deploy/systemd/*; do
  sed "s|/usr/local/bin/strake|$command|g" "$unit" >"$to/lib/systemd/system/${unit##*/}"
done
