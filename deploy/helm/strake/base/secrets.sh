#!/bin/sh
# Creates the cell's credentials in DIR and stores them as Secrets. Run it again to renew them.
# Usage: secrets.sh DIR [kubectl flags, such as -n NAMESPACE]
# DIR holds the CA's key: keep it safe. VALID is the certificates' lifetime (default 365d).
set -eu
[ $# -ge 1 ] || { echo "usage: $0 DIR [kubectl flags]" >&2; exit 2; }
dir=$1 valid=${VALID:-365d}
shift

strake ca init --credentials "$dir" --name kubernetes --valid "$valid" >/dev/null
issue() { [ -e "$dir/$1/tls.crt" ] || strake ca issue --ca "$dir" --out "$dir/$1" --name kubernetes --valid "$valid" --role "$@" >/dev/null; }
issue node --tenant _all
issue monitor
strake ca renew --credentials "$dir"
for role in meta chunk admin node monitor; do
	kubectl "$@" create secret generic "strake-$role" --from-file="$dir/$role" --dry-run=client -o yaml |
		kubectl "$@" apply --server-side -f -
done
