name: Test

on:
  push:
    # For a tag, publish.yml runs the tests.
    branches: ["**"]
  pull_request:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    uses: ./.github/workflows/make.yml
    with:
      arguments: test
