name: Test all

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test-all:
    uses: ./.github/workflows/parts.yml
    with:
      target: test-all
