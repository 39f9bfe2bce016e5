#!/bin/sh
# Usage: manual.sh DIR
#
# Copies the manual, with its pictures and examples, into DIR. Run it in the source root.
set -eu
umask 022

# The source code is not installed, so a link into it becomes its text and its path.
source_code='\.ci|api|chunkd|client|cmd|ctl|deploy|e2e|internal|meta|proto|Makefile'
unlink="s,\[([^]]*)\]\((\.\./)*(($source_code)(/[^)]*)?)\),\1 (\`\3\` in the source),g"

find README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md docs examples \
  -name '*.md' -o -name '*.svg' -o -name '*.png' -o -name '*.json' -o -name '*.py' |
  while read -r file; do
    mkdir -p "$(dirname "$1/$file")"
    case $file in
      *.md) sed -E "$unlink" "$file" >"$1/$file" ;;
      *) install -m 644 "$file" "$1/$file" ;;
    esac
  done
