# Builds a release into dist/. See "Make a release" in CONTRIBUTING.md.
#
# The same commit and tag, built with the same versions of Go and GoReleaser, always give the
# same archives and packages. That is why each file has a fixed time, owner and mode.
version: 2
project_name: pinfold

env:
  - CGO_ENABLED=0
  - GOFLAGS=-trimpath

before:
  hooks:
    - go run ./packaging

builds:
  - targets: [linux_amd64, linux_arm64, linux_arm_7, darwin_amd64, darwin_arm64, windows_amd64, windows_arm64]
    ldflags: -s -w -X github.com/pinfold/pinfold/internal/cli.Version={{ .Version }}
    mod_timestamp: "{{ .CommitTimestamp }}"

archives:
  - id: archives
    name_template: &name "pinfold-{{ .Version }}-{{ .Os }}-{{ .Arch }}{{ with .Arm }}v{{ . }}{{ end }}"
    wrap_in_directory: true
    formats: [tar.gz]
    format_overrides:
      - { goos: windows, formats: [zip] }
    builds_info: { owner: root, group: root, mode: 0755, mtime: "{{ .CommitDate }}" }
    files:
      - src: README.md
        info: &file { owner: root, group: root, mode: 0644, mtime: "{{ .CommitDate }}" }
      - { src: CHANGELOG.md, info: *file }
      - { src: LICENSE-*, info: *file }
      - { src: build/LICENSES-OF-DEPENDENCIES.txt, strip_parent: true, info: *file }
      - { src: build/completion/*, dst: completion, info: *file }
      - { src: build/man1/*, dst: man1, info: *file }

nfpms:
  - id: packages
    file_name_template: *name
    formats: [deb, rpm]
    maintainer: The pinfold authors
    homepage: https://github.com/pinfold/pinfold
    license: MIT OR Apache-2.0
    section: net
    description: |-
      keep files on IPFS together with friends
      Each member lends some disk space. pinfold spreads copies of your files over
      the members, and replaces copies that get lost.
    recommends: [ca-certificates]
    mtime: "{{ .CommitDate }}"
    rpm:
      buildhost: localhost
    scripts:
      postinstall: packaging/postinstall.sh
      preremove: packaging/preremove.sh
    contents:
      - src: packaging/pinfold@.service
        dst: /usr/lib/systemd/system/pinfold@.service
        file_info: &mode { mode: 0644 }
      - { src: build/man1/*, dst: /usr/share/man/man1/, file_info: *mode }
      - { src: build/completion/pinfold.bash, dst: /usr/share/bash-completion/completions/pinfold, file_info: *mode }
      - { src: build/completion/pinfold.fish, dst: /usr/share/fish/vendor_completions.d/pinfold.fish, file_info: *mode }
      - { src: build/completion/_pinfold, dst: /usr/share/zsh/vendor-completions/_pinfold, file_info: *mode, packager: deb }
      - { src: build/completion/_pinfold, dst: /usr/share/zsh/site-functions/_pinfold, file_info: *mode, packager: rpm }
      - { dst: /usr/share/doc/pinfold, type: dir, file_info: { mode: 0755 } }
      - { src: README.md, dst: /usr/share/doc/pinfold/, file_info: *mode }
      - { src: CHANGELOG.md, dst: /usr/share/doc/pinfold/, file_info: *mode }
      - { src: LICENSE-*, dst: /usr/share/doc/pinfold/, file_info: *mode }
      - { src: build/LICENSES-OF-DEPENDENCIES.txt, dst: /usr/share/doc/pinfold/, file_info: *mode }

# One SBOM for each archive. A package contains the same program as the archive of its system.
sboms:
  - artifacts: archive
    documents: ["{{ .ArtifactName }}.spdx.json"]
    args: ["$artifact", "--output", "spdx-json=$document"]
    env: [SYFT_CHECK_FOR_APP_UPDATE=false]

checksum:
  name_template: SHA256SUMS
  ids: [archives, packages] # an SBOM contains the time at which it was made, so nobody could reproduce its sum

changelog:
  disable: true # CHANGELOG.md is written by hand

release:
  prerelease: auto
  header: |
    See [what has changed](https://github.com/pinfold/pinfold/blob/{{ .Tag }}/CHANGELOG.md), and
    [how to install](https://github.com/pinfold/pinfold/blob/{{ .Tag }}/docs/guide/install.md).
