# See .github/RELEASING.md. The two jobs that hold a token run no code of any dependency.
name: Publish

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

concurrency:
  group: publish-${{ github.ref }}

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      # `make test` compares the crate's version with this one.
      - name: Compare the tag with the package's version
        run: |
          version=$(jq --raw-output .version package.json)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but package.json has the version $version."
            exit 1
          fi

  test:
    needs: version
    uses: ./.github/workflows/make.yml
    with:
      arguments: test

  package:
    needs: test
    uses: ./.github/workflows/make.yml
    with:
      arguments: publish-check dependencies advisories
      pack: true

  npm:
    needs: package
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: release
    permissions:
      # For provenance.
      id-token: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: tarball
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - name: Publish to npm, unless it has this version
        env:
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
        run: |
          version=${GITHUB_REF_NAME#v}
          if [ "$(npm view "pocket-broker@$version" version 2>/dev/null)" = "$version" ]; then
            echo "::notice::npm already has pocket-broker $version."
          else
            registry=$(npm config get registry)
            npm config set "${registry#https:}:_authToken" "$NPM_TOKEN"
            npm publish "./pocket-broker-$version.tgz" --provenance --access public
          fi

  crate:
    needs: package
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: release
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      # `make publish-check` has compiled the packaged crate. Verifying it here would show the token to build scripts.
      - name: Publish to crates.io, unless it has this version
        env:
          CARGO_REGISTRY_TOKEN: ${{ secrets.CARGO_REGISTRY_TOKEN }}
        run: |
          version=${GITHUB_REF_NAME#v}
          # Inside the checkout, cargo would describe the local crate.
          if (cd "$RUNNER_TEMP" && cargo info "pocket-broker@$version" >/dev/null 2>&1); then
            echo "::notice::crates.io already has pocket-broker $version."
          else
            cargo publish --locked --no-verify
          fi
