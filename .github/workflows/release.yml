# Builds, tests and publishes a release when a tag like v0.5.0 is pushed.
#
# Optional settings of the repository:
#   variable DEB_MAINTAINER     "Name <address>" in the Debian packages
#   variable IMAGE_REPOSITORY   HOST/OWNER/tern; the image is pushed there, too
#   variable REGISTRY_USER and secret REGISTRY_PASSWORD, unless the registry is GitHub's own
name: release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version-file: web/package.json
      - name: Check the tag and the changelog
        run: deploy/dist/notes.sh "$GITHUB_REF_NAME"
      - name: Install the tools
        run: |
          . deploy/dist/common.sh
          rust=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
          rustup toolchain install "$rust" --profile minimal
          rustup default "$rust"
          rustup target add "${rust_target[@]}"
          sudo scripts/setup.sh dist
      - run: make dist
        env:
          DEB_MAINTAINER: ${{ vars.DEB_MAINTAINER }}
      # Ubuntu lets only root use user namespaces.
      - run: sudo make dist-test
      - uses: actions/upload-artifact@v4
        with:
          name: dist
          path: target/dist
          if-no-files-found: error

  # A job of its own, so that no build script of a dependency runs with the right to publish.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with:
          name: dist
          path: dist
      - name: Push the image
        if: vars.IMAGE_REPOSITORY != ''
        env:
          IMAGE: ${{ vars.IMAGE_REPOSITORY }}
          LOGIN: ${{ vars.REGISTRY_USER || github.actor }}
          PASSWORD: ${{ vars.REGISTRY_USER == '' && github.token || secrets.REGISTRY_PASSWORD }}
        run: |
          version=${GITHUB_REF_NAME#v}
          skopeo login --username "$LOGIN" --password-stdin "${IMAGE%%/*}" <<<"$PASSWORD"
          skopeo copy --all "oci-archive:dist/tern-$version.oci.tar" "docker://$IMAGE:$version"
      - name: Publish the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          # Links into the manual are relative in the changelog.
          files=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME
          deploy/dist/notes.sh "$GITHUB_REF_NAME" | sed "s|](docs/|]($files/docs/|g" >notes.md
          gh release create "$GITHUB_REF_NAME" --verify-tag --title "Tern ${GITHUB_REF_NAME#v}" \
            --notes-file notes.md dist/* deploy/compose/*.yaml
