# shellcheck shell=bash
# Decides which parts of CI run, and in which order. .ci/run sources this file.

# The table.

names=()
declare -A when estimate arguments inputs

add_part() { # add_part NAME WHEN MINUTES ARGUMENTS INPUTS
  names+=("$1")
  when[$1]=$2
  # shellcheck disable=SC2034 # .ci/run reads it.
  estimate[$1]=$3
  arguments[$1]=$4
  inputs[$1]=${5//PRODUCT/chunkd client cmd ctl files internal meta node proto go.mod}
}

# read_parts adds a part for the race detector on each package, and then the rows of .ci/parts.
read_parts() {
  local packages package name group minutes words paths
  packages=$(make --silent race-packages) || return 1
  for package in $packages; do
    grep -q "^race/$package " .ci/parts || add_part "race/$package" changed 1 "race ONLY=$package" "$package"
  done
  while IFS='|' read -r name group minutes words paths; do
    add_part "$name" "$group" "$minutes" "$words" "$paths"
  done < <(sed -n '/^[a-z]/s/ *| */|/gp' .ci/parts)
}

# The records. Each part has a file that holds "passed KEY" or "failed KEY", where the key is a hash
# of its command and inputs. Each release starts a new directory, so that every part has to pass
# again before the next one.

declare -A key

find_release() {
  if [ "$(git rev-parse --is-shallow-repository)" = true ]; then
    timeout 5m git fetch --unshallow || return 1
  fi
  release=$(grep -oE '[0-9a-f]{40}' e2e/release/release.go | tail -1) || return 1
  records=${STRAKE_CI_RECORDS:-${XDG_CACHE_HOME:-$HOME/.cache}/strake-ci/records}/${release:0:8}
  mkdir -p "$records"
}

key_in() { # key_in TREE PART
  local paths
  read -ra paths <<<"${inputs[$2]}"
  { echo "${arguments[$2]}" && git ls-tree "$1" -- "${paths[@]}"; } | git hash-object --stdin
}

# hash_inputs INDEX computes each part's key. It uses a temporary git index, so that uncommitted changes count too.
hash_inputs() {
  local tree name
  tree=$(export GIT_INDEX_FILE=$1 && git read-tree HEAD && git add --all && git write-tree) || return 1
  for name in "${names[@]}"; do
    key[$name]=$(key_in "$tree" "$name") || return 1
  done
}

record_file() { echo "$records/${1//\//:}"; }
record_of() { cat "$(record_file "$1")" 2>/dev/null; }
save_record() { echo "$2 ${key[$1]}" >"$(record_file "$1")"; } # save_record PART passed|failed
has_passed() { [ "$(record_of "$1")" = "passed ${key[$1]}" ]; }
has_failed() { [[ $(record_of "$1") == failed* ]]; }

is_due() { # is_due PART
  if [ -e "$(record_file "$1")" ]; then
    ! has_passed "$1"
  else
    [ "${key[$1]}" != "$(key_in "$release" "$1")" ]
  fi
}

count_due_parts() {
  local name count=0
  for name in "${names[@]}"; do
    ! is_due "$name" || count=$((count + 1))
  done
  echo "$count"
}

# The choices. Each of these functions prints one part on each line.

gate_parts() {
  local name
  for name in "${names[@]}"; do
    [ "${when[$name]}" != gate ] || echo "$name"
  done
}

due_parts() {
  local name
  for name in "${names[@]}"; do
    if [ "${when[$name]}" = changed ] && is_due "$name"; then
      echo "$name"
    fi
  done | by_urgency
}

parts_without_a_pass() {
  local name
  for name in "${names[@]}"; do
    has_passed "$name" || echo "$name"
  done | by_urgency
}

# by_urgency sorts parts: those that have failed, the gate, the race detector, and then the others.
# Within each group, the part that ran longest ago is first.
by_urgency() {
  local name group last_run
  while read -r name; do
    if has_failed "$name"; then
      group=1
    elif [ "${when[$name]}" = gate ]; then
      group=2
    elif [[ $name == race/* ]]; then
      group=3
    else
      group=4
    fi
    last_run=$(stat --format=%Y "$(record_file "$name")" 2>/dev/null) || last_run=0
    echo "$group $last_run $name"
  done | sort --stable -k1,1n -k2,2n | cut -d' ' -f3
}

named_parts() { # named_parts PART...
  local name
  for name in "$@"; do
    if [ "$name" = race ]; then
      printf '%s\n' "${names[@]}" | grep ^race/
    elif contains "$name" "${names[@]}"; then
      echo "$name"
    else
      echo "no such part: $name; see .ci/parts, and 'make race-packages' for race/PACKAGE" >&2
      return 1
    fi
  done
}

contains() { [[ " ${*:2} " == *" $1 "* ]]; } # contains WORD LIST...

# print_left_out PART... describes the other parts.
print_left_out() {
  local name others=() for_release=() packages=0
  for name in "${names[@]}"; do
    if contains "$name" "$@"; then
      continue
    elif [[ $name == race/* ]]; then
      packages=$((packages + 1))
    elif [ "${when[$name]}" = release ] && ! has_passed "$name"; then
      for_release+=("$name")
    else
      others+=("$name")
    fi
  done
  ((packages == 0)) || others+=("race/* ($packages)")
  echo "left out as unchanged or not requested: ${others[*]:-nothing}"
  echo "left to '.ci/run all': ${for_release[*]:-nothing}"
}
