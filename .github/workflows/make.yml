# Runs make as root on Debian 12, where .ci/tools installs the browsers and servers. The other workflows call this one.
name: Make

on:
  workflow_call:
    inputs:
      arguments:
        description: The targets and variables for make
        type: string
        required: true
      pack:
        description: Keep the npm tarball as the artifact "tarball"
        type: boolean
        default: false

permissions:
  contents: read

jobs:
  make:
    name: make ${{ inputs.arguments }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      # The version is rust-version in Cargo.toml.
      image: rust:1.100-bookworm
      # An init process reaps the browsers that tests kill. Browsers need more than Docker's 64 MB of /dev/shm.
      options: --init --shm-size=2g
    defaults:
      run:
        shell: bash
    env:
      CI: "true"
    steps:
      - uses: actions/checkout@v6
        with:
          # `make test-released` reads the released commits.
          fetch-depth: 0
          persist-credentials: false

      # Both folders belong to the runner's user. Git refuses such a repository, and Firefox such a home.
      - name: Let root use the checkout and the home folder
        run: |
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
          chown root "$HOME"

      - uses: actions/setup-node@v6
        with:
          node-version: 26

      # .ci/tools takes MinIO, cargo-deny and osv-scanner from conda-forge.
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none

      # npm accepts provenance only if this field names the repository that publishes. pkg/manifest.mjs copies it into the package.
      - name: Name this repository in package.json
        if: inputs.pack
        run: npm pkg set repository.type=git "repository.url=git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"

      - name: make ${{ inputs.arguments }}
        env:
          ARGUMENTS: ${{ inputs.arguments }}
        run: |
          read -ra words <<<"$ARGUMENTS"
          make "${words[@]}"

      - name: Pack the npm package
        if: inputs.pack
        working-directory: pkg
        run: npm pack

      - uses: actions/upload-artifact@v7
        if: inputs.pack
        with:
          name: tarball
          path: pkg/pocket-broker-*.tgz
          if-no-files-found: error
          overwrite: true
