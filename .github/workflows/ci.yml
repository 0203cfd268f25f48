# What .ci/run checks for each change, and the full check each night, as parallel jobs.
# The scripts install what they need.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        command: >-
          ${{ fromJSON((github.event_name == 'push' || github.event_name == 'pull_request')
              && '["examples/run", "tests/run --ci --gcc", "tests/run --ci --asan", "tests/run --ci --tsan",
                   "tests/run --ci --lint"]'
              || '["tests/run --gcc", "tests/run --asan", "tests/run --tsan", "tests/run --clang", "tests/run --lint",
                   "tests/compat/matrix/run", "tests/build/compilers/run", "tests/build/systems/run"]') }}
    container:
      # The format and the lints are those of Debian 12's clang-format 22 and clang-tidy 22.
      image: debian:12
      # The network's scenarios make namespaces, and the tests of the command need somebody to reap orphans.
      options: --init --privileged
    env:
      CCACHE_DIR: /var/cache/kunci/ccache
    steps:
      - name: Install what the next steps need
        run: |
          apt-get update -qq
          apt-get install -y -qq --no-install-recommends bzip2 ca-certificates git zstd
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the tests build the last release from the history
      - uses: mamba-org/setup-micromamba@v3 # for g++ 16, CMake 4.4, actionlint, Boost, and other servers and compilers
        with:
          init-shell: none
      - uses: actions/cache@v5 # compiled objects
        with:
          path: /var/cache/kunci
          key: ${{ matrix.command }}-${{ github.run_id }}
          restore-keys: ${{ matrix.command }}-
      - run: ${{ matrix.command }}
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: tests-log-${{ strategy.job-index }}
          path: build/*.log
