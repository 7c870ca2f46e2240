# Runs each part of `make test-all` as a job of its own.
name: Test all

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  parts:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: List the parts of .ci/parts
        id: list
        run: |
          source .ci/parts
          names=$(jq --compact-output --null-input '$ARGS.positional' --args "${PARTS[@]}")
          echo "names=$names" >>"$GITHUB_OUTPUT"

  part:
    needs: parts
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.names) }}
    uses: ./.github/workflows/make.yml
    with:
      arguments: test-all PART=${{ matrix.part }}
