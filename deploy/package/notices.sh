#!/bin/sh
# Prints the licences and notices of all code that the strake binary links, and fails if a module
# has none. Run it in the source root.
set -eu
export LC_ALL=C CGO_ENABLED=0 GOOS=linux
go=${GO:-go}
packages=$(for arch in amd64 arm64; do
  GOARCH=$arch "$go" list -buildvcs=false -deps -f '{{with .Module}}{{if not .Main}}{{.Path}}@{{.Version}}|{{.Dir}}|{{$.Dir}}{{end}}{{end}}' ./cmd/strake || exit
done)

# A package can have a licence of its own, in any directory up to its module's.
files=$(echo "$packages" | sort -u | while IFS='|' read -r module root dir; do
  found=
  [ -n "$root" ] || root=$(pwd)/vendor/${module%@*} # go list gives a vendored module no directory
  while [ ${#dir} -ge ${#root} ]; do
    for file in "$dir"/*LICEN[CS]E* "$dir"/[Ll]icense* "$dir"/COPYING* "$dir"/NOTICE* "$dir"/PATENTS; do
      if [ -f "$file" ] && [ "${file##*.}" != go ]; then found=1 && echo "$module${file#"$root"}|$file"; fi
    done
    dir=${dir%/*}
  done
  [ -n "$found" ] || { echo "notices: $module has no licence file" >&2; exit 1; }
done)

echo "strake contains Go's runtime and standard library, under the same licence as golang.org/x/sys,"
echo "and the modules below. The source of each is available from its module path, at that version."
echo "$files" | sort -u | while IFS='|' read -r name file; do
  printf '\n======== %s\n\n' "$name"
  cat "$file"
done
