# Runs each part of a suite as a job of its own.
name: Parts

on:
  workflow_call:
    inputs:
      target:
        description: test-all or soak
        type: string
        required: true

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
        env:
          TARGET: ${{ inputs.target }}
        run: |
          source .ci/parts
          if [ "$TARGET" = soak ]; then PARTS=("${SOAK[@]}"); fi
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
      arguments: ${{ inputs.target }} PART=${{ matrix.part }}
