# Each part runs for its budget (test/runner/soak-parts.mjs), and prints the command that repeats a failure.
name: Soak

on:
  schedule:
    - cron: "23 2 * * *"
  workflow_dispatch:
    inputs:
      seed:
        description: The first seed. Without one, each part takes one from the clock.

permissions:
  contents: read

jobs:
  soak:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        part:
          - layers
          - integration
          - cluster
          - scenarios
          - takeovers
          - leases
          - troubles
          - families
          - workflows
          - fuzz
          - ledger
          - life
          - edits
          - cluster-life
          - chats
          - simulation
          - cluster-simulation
          - network
    env:
      PART: ${{ matrix.part }}
      SEED: ${{ inputs.seed }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npm ci
      # Missing programs are installed with apt and conda.
      - run: sudo apt-get update && npm run test:install
      - if: matrix.part != 'network'
        run: npm run soak -- "$PART" ${SEED:+--seed "$SEED"}
      # Its namespaces need root.
      - if: matrix.part == 'network'
        run: |
          sudo apt-get install -y nftables vde-switch vde-wirefilter
          sudo env "PATH=$PATH" "HOME=$HOME" npm run soak -- network ${SEED:+--seed "$SEED"}
      - if: failure() && matrix.part == 'network'
        uses: actions/upload-artifact@v4
        with:
          name: timelines
          path: dist/timelines
