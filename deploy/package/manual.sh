#!/bin/sh
# Usage: manual.sh DIR
#
# Copies the manual, with its pictures and examples, into DIR. Run it in the source root.
set -eu
umask 022

# The source code is not installed, so a link into it becomes its text and its path.
# The pages that lie beside the code are installed, so a mark keeps the links to those.
source_folders='chunkd client cmd ctl deploy e2e files internal meta node proto'
source_code="\.ci|Makefile|$(echo "$source_folders" | tr ' ' '|')"
mark='s,\]\(([^)]*\.md[#)]|#|https?:),](@\1,g'
unlink="s,\[([^]]*)\]\((\.\./)*(($source_code)(/[^)]*)?)\),\1 (\`\3\` in the source),g"
unlink_all="s,\[([^]]*)\]\(([^@)][^)]*)\),\1 (\`\2\` in the source),g"
unmark='s,\]\(@,](,g'

find README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md docs examples \
  -name '*.md' -o -name '*.svg' -o -name '*.png' -o -name '*.toml' -o -name '*.json' -o -name '*.py' |
  while read -r file; do
    mkdir -p "$(dirname "$1/$file")"
    case $file in
      *.md) sed -E "$mark; $unlink; $unmark" "$file" >"$1/$file" ;;
      *) install -m 644 "$file" "$1/$file" ;;
    esac
  done

# In a page beside the code, every link without the mark leads into the source.
# shellcheck disable=SC2086 # Each folder is an argument.
find $source_folders \
  \( -name '.*' -o -name testdata \) -prune -o -name '*.md' -print |
  while read -r file; do
    mkdir -p "$(dirname "$1/$file")"
    sed -E "$mark; $unlink_all; $unmark" "$file" >"$1/$file"
  done
