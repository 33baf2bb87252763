# Builds and tests the command, its packages and its image. For a tag, it then publishes them, and
# for a branch it publishes nothing. docs/dev/release.md describes the environment `release`,
# its secrets and the variable REGISTRIES, and says which steps have never run.
#
# The tests download code that no lock file pins, such as Jest, Spring and Quarkus. So a job stores
# what we publish before it runs them, and builds it without the caches that they can write.
#
# Each job that publishes skips what is published already, so it is safe to run it again.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

concurrency: release-${{ github.ref }}

defaults:
  run:
    shell: bash

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      version: ${{ steps.manifest.outputs.version }}
      maven-group: ${{ steps.manifest.outputs.maven-group }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Read Cargo.toml, and compare it with the tag
        id: manifest
        run: |
          value() { sed -n "s/^$1 = \"\(.*\)\"/\1/p" Cargo.toml; }
          fail() { echo "::error file=Cargo.toml::$1"; exit 1; }

          version=$(value version)
          group=$(value maven-group)
          echo "version=$version" >>"$GITHUB_OUTPUT"
          echo "maven-group=$group" >>"$GITHUB_OUTPUT"
          [ "$GITHUB_REF_TYPE" = tag ] || exit 0

          address=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY
          [ "$GITHUB_REF_NAME" = "v$version" ] ||
            fail "The tag is $GITHUB_REF_NAME, but the version in Cargo.toml is $version."
          [ "$(value repository)" = "$address" ] ||
            fail "Set repository = \"$address\" in Cargo.toml, and tag that commit."
          [[ $USES_MAVEN = false || $group = *.* ]] ||
            fail "Set maven-group in Cargo.toml to your namespace on Maven Central."
        env:
          USES_MAVEN: ${{ contains(vars.REGISTRIES, 'maven') }}

  # This repeats the job `linux` of tests.yml, because a tag can name a commit whose tests have
  # failed or have never run.
  tests:
    needs: plan
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/toolchains
      - run: .ci/run
        env:
          CHROMIUM: google-chrome

  advisories:
    needs: plan
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Check the dependencies for known vulnerabilities, and their licences
        run: |
          rustup toolchain install
          cargo install --locked cargo-deny
          release/run x86_64-unknown-linux-musl advisories

  crates-and-book:
    needs: plan
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: taiki-e/install-action@v2
        with:
          tool: mdbook@0.5.2
      - name: Compile the packaged crates, and build the book
        run: |
          rustup toolchain install
          release/run x86_64-unknown-linux-musl crates book
      - uses: actions/upload-artifact@v4
        with:
          name: book
          path: target/packages/book
          if-no-files-found: error
          overwrite: true

  linux:
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        include:
          - { target: x86_64-unknown-linux-musl, runner: ubuntu-24.04 }
          - { target: aarch64-unknown-linux-musl, runner: ubuntu-24.04-arm }
    name: ${{ matrix.target }}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/packages
        with:
          target: ${{ matrix.target }}

  # This is a job of its own, because a matrix has only one result, and a release goes ahead
  # without these platforms.
  other-systems:
    needs: plan
    strategy:
      fail-fast: false
      matrix:
        include:
          - { target: aarch64-apple-darwin, runner: macos-15 }
          - { target: x86_64-apple-darwin, runner: macos-15-intel }
          - { target: x86_64-pc-windows-gnu, runner: windows-2025 }
    name: ${{ matrix.target }}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/packages
        with:
          target: ${{ matrix.target }}

  image:
    needs: [plan, linux]
    strategy:
      fail-fast: false
      matrix:
        include:
          - { cpu: amd64, target: x86_64-unknown-linux-musl, runner: ubuntu-24.04 }
          - { cpu: arm64, target: aarch64-unknown-linux-musl, runner: ubuntu-24.04-arm }
    name: image for ${{ matrix.cpu }}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    env:
      CPU: ${{ matrix.cpu }}
      TARGET: ${{ matrix.target }}
      VERSION: ${{ needs.plan.outputs.version }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with:
          name: platform-${{ matrix.target }}
          path: target/packages
      - name: Build the image
        run: |
          rustup toolchain install
          tar -xf target/packages/milena-*-"$TARGET".tar.gz -C "$RUNNER_TEMP" --strip-components=1
          BINARY="$RUNNER_TEMP/bin/milena" release/run "$TARGET" image
          docker save --output "$RUNNER_TEMP/$CPU.tar" "milena:$VERSION"
      - uses: actions/upload-artifact@v4
        with:
          name: image-${{ matrix.cpu }}
          path: ${{ runner.temp }}/${{ matrix.cpu }}.tar
          if-no-files-found: error
          overwrite: true
      - uses: ./.github/actions/toolchains
      - name: Test the image
        run: interop/image/run.py

  # The main packages for the JVM and Node depend on the platforms that lie beside them, so they are
  # built again from the platforms that have passed their tests.
  #
  # Everything that is published waits for this job. By default, GitHub skips a job if any earlier
  # job has failed, even an indirect one, so this job and all later ones name the results that
  # count.
  collect:
    needs: [tests, advisories, crates-and-book, image, other-systems]
    if: >-
      !cancelled() && needs.tests.result == 'success' && needs.advisories.result == 'success'
      && needs.crates-and-book.result == 'success' && needs.image.result == 'success'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    env:
      TARGET: x86_64-unknown-linux-musl
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with:
          pattern: platform-*
          path: target/built
      - uses: actions/download-artifact@v5
        with:
          pattern: tested-*
          path: target/tested
          merge-multiple: true
      - name: Take the platforms that have passed their tests
        run: |
          mkdir target/packages
          for checksum in target/built/*/*.tar.gz.sha256; do
            folder=$(dirname "$checksum")
            if cmp --silent "$checksum" "target/tested/$(basename "$checksum")"; then
              cp -R "$folder/." target/packages
            else
              echo "::warning::$(basename "$folder") has not passed its tests, and is left out."
            fi
          done
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "17"
      - uses: actions/setup-node@v5
        with:
          node-version: "22"
          package-manager-cache: false
      - name: Make the main packages depend on these platforms
        run: |
          rustup toolchain install
          tar -xf target/packages/milena-*-"$TARGET".tar.gz -C "$RUNNER_TEMP" --strip-components=1
          BINARY="$RUNNER_TEMP/bin/milena" release/run "$TARGET" jar npm
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: target/packages
          if-no-files-found: error
          overwrite: true
      - name: Test the packages that were built again
        run: python3 packages/test quick jvm node --packages target/packages

  publish-page:
    needs: [plan, collect]
    if: >-
      !cancelled() && needs.collect.result == 'success' && github.ref_type == 'tag'
    environment: release
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: packages
      - uses: softprops/action-gh-release@v3
        with:
          prerelease: ${{ contains(needs.plan.outputs.version, '-') }}
          files: |
            *.tar.gz
            *.deb
            *.whl
            *.tgz
            *.sha256
          fail_on_unmatched_files: true
          overwrite_files: false
          body: >
            [The changelog](${{ github.server_url }}/${{ github.repository }}/blob/${{ github.ref_name }}/CHANGELOG.md)
            lists what is new. Each `.tar.gz` file has the `milena` command for one platform. To
            verify a download, run `sha256sum --check FILE.sha256` beside it.


            Apache Kafka and Kafka are registered trademarks of the Apache Software Foundation.
            Milena is not affiliated with the foundation, and is not endorsed by it.

  publish-image:
    needs: [plan, collect]
    if: >-
      !cancelled() && needs.collect.result == 'success' && github.ref_type == 'tag'
    environment: release
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      packages: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          pattern: image-*
          merge-multiple: true
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Push the tested images, and join them under one tag
        run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,}
          if docker buildx imagetools inspect "$image:$VERSION"; then
            echo "$image:$VERSION is published already"
            exit 0
          fi

          for cpu in amd64 arm64; do
            docker load --input "$cpu.tar"
            docker tag "milena:$VERSION" "$image:$VERSION-$cpu"
            docker push "$image:$VERSION-$cpu"
          done

          tags=(--tag "$image:$VERSION")
          [[ $VERSION = *-* ]] || tags+=(--tag "$image:latest")
          docker buildx imagetools create "${tags[@]}" "$image:$VERSION"-{amd64,arm64}
        env:
          VERSION: ${{ needs.plan.outputs.version }}

  publish-crates:
    needs: [plan, collect]
    if: >-
      !cancelled() && needs.collect.result == 'success' && github.ref_type == 'tag'
      && contains(vars.REGISTRIES, 'crates')
    environment: release
    runs-on: ubuntu-24.04
    # The first release waits for the rate limit of crates.io for about 100 minutes.
    timeout-minutes: 270
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - run: release/publish-crates
        env:
          CARGO_REGISTRY_TOKEN: ${{ secrets.CARGO_REGISTRY_TOKEN }}

  publish-pypi:
    needs: [plan, collect]
    if: >-
      !cancelled() && needs.collect.result == 'success' && github.ref_type == 'tag'
      && contains(vars.REGISTRIES, 'pypi')
    environment: release
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions: {}
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: packages
      - run: mkdir dist && mv ./*.whl dist
      - uses: pypa/gh-action-pypi-publish@v1.14.2
        with:
          password: ${{ secrets.PYPI_TOKEN }}
          skip-existing: true

  publish-npm:
    needs: [plan, collect]
    if: >-
      !cancelled() && needs.collect.result == 'success' && github.ref_type == 'tag'
      && contains(vars.REGISTRIES, 'npm')
    environment: release
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      id-token: write # for trusted publishing, and the statement of provenance
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: packages
      - uses: actions/setup-node@v5
        with:
          # Trusted publishing needs npm 11.5.1, which comes with Node 24.5.
          node-version: "^24.5.0"
          package-manager-cache: false
          registry-url: https://registry.npmjs.org
      - name: Publish the platforms, and then the main package that depends on them
        run: |
          tag=latest
          [[ $VERSION != *-* ]] || tag=next

          for file in milena-kafka-*-"$VERSION.tgz" "milena-kafka-$VERSION.tgz"; do
            package=${file%"-$VERSION.tgz"}@$VERSION
            if [ -n "$(npm view --silent "$package" version)" ]; then
              echo "$package is published already"
            else
              npm publish --provenance --access public --tag "$tag" "./$file"
            fi
          done
        env:
          VERSION: ${{ needs.plan.outputs.version }}

  publish-maven:
    needs: [plan, collect]
    if: >-
      !cancelled() && needs.collect.result == 'success' && github.ref_type == 'tag'
      && contains(vars.REGISTRIES, 'maven')
    environment: release
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    env:
      JRELEASER_PROJECT_VERSION: ${{ needs.plan.outputs.version }}
      MAVEN_GROUP: ${{ needs.plan.outputs.maven-group }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with:
          name: packages
          path: target/packages
      # Maven Central publishes all artifacts of an upload or none, so one of them stands for all.
      - name: Look for this version on Maven Central
        id: central
        run: |
          folder=${MAVEN_GROUP//.//}/milena-kafka/$JRELEASER_PROJECT_VERSION
          pom=https://repo1.maven.org/maven2/$folder/milena-kafka-$JRELEASER_PROJECT_VERSION.pom
          if curl --silent --fail --head "$pom"; then echo published=true >>"$GITHUB_OUTPUT"; fi
      - uses: jreleaser/release-action@v2
        if: steps.central.outputs.published != 'true'
        with:
          version: 1.23.0
          arguments: deploy --config-file release/jreleaser.yml --basedir .
        env:
          JRELEASER_PROJECT_JAVA_GROUP_ID: ${{ needs.plan.outputs.maven-group }}
          JRELEASER_GITHUB_TOKEN: ${{ github.token }}
          JRELEASER_MAVENCENTRAL_USERNAME: ${{ secrets.MAVEN_CENTRAL_USERNAME }}
          JRELEASER_MAVENCENTRAL_PASSWORD: ${{ secrets.MAVEN_CENTRAL_PASSWORD }}
          JRELEASER_GPG_PUBLIC_KEY: ${{ secrets.GPG_PUBLIC_KEY }}
          JRELEASER_GPG_SECRET_KEY: ${{ secrets.GPG_SECRET_KEY }}
          JRELEASER_GPG_PASSPHRASE: ${{ secrets.GPG_PASSPHRASE }}

  # There is only one hosted book, so a pre-release does not replace it. Pages has an environment of
  # its own, so this job waits for one that needs the approval of `release`.
  publish-book:
    needs: [plan, publish-page]
    if: >-
      !cancelled() && needs.publish-page.result == 'success'
      && github.event.repository.has_pages && !contains(needs.plan.outputs.version, '-')
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: book
          path: book
      # deploy-pages fails if an earlier attempt has left an artifact with the same name.
      - uses: actions/upload-pages-artifact@v5
        with:
          name: pages-${{ github.run_attempt }}
          path: book
      - uses: actions/deploy-pages@v5
        id: deploy
        with:
          artifact_name: pages-${{ github.run_attempt }}
