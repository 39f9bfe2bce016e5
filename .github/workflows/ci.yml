# Runs the gate of .ci/run on each change, and every part each night, on GitHub's hosted runners.
# This workflow has not run yet, so its first run may need adjustments.
name: ci

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * *"

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  # All parts together take longer than one job may, so each gets a job of its own.
  plan:
    runs-on: ubuntu-24.04
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: list
        run: |
          parts='["gate"]'
          if [ "$GITHUB_EVENT_NAME" = schedule ]; then
            parts=$(grep -oE '^[a-z0-9]+' .ci/parts | jq -Rnc '[inputs, "race"] | unique')
          fi
          echo "parts=$parts" >>"$GITHUB_OUTPUT"

  test:
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.plan.outputs.parts) }}
    env:
      PART: ${{ matrix.part }}
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The compatibility tests build earlier releases from the history.
          persist-credentials: false
      # The parts install Debian's packages. They need privileges for FUSE, loop devices and
      # namespaces, and a volume for each directory that must not be on an overlay file system.
      - name: Run .ci/run in Debian
        run: |
          docker run --rm --init --privileged --env CI --env PART --env GOTOOLCHAIN=auto \
            --volume /dev:/dev --volume /tmp --volume /var/lib/docker \
            --volume "$PWD:/src" --workdir /src golang:1.26-bookworm \
            sh -c 'chown -R root: . && bash .ci/run "$PART"'

  vulnerabilities:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - run: make vulncheck
