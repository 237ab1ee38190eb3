# Builds the plugin, the archives, the krew manifest, the checksums and their signature. Run it with make release, which first writes the
# images and manifests, and sets the variables and targets: see hack/release/goreleaser.go.
version: 2
project_name: fieldplane
dist: _local/stage/dist
snapshot:
  version_template: '{{ trimprefix .Env.VERSION "v" }}'

builds:
  - id: plugin
    main: ./cmd/kubectl-fieldplane
    binary: kubectl-fieldplane
    targets: [PLATFORMS]
    ldflags: -s -w -X github.com/fieldplane/fieldplane/pkg/version.Version={{ .Version }}
    mod_timestamp: "{{ .Env.SOURCE_DATE_EPOCH }}"
    hooks:
      post:
        - '{{ .Env.WRITE_NOTICES }} "{{ .Path }}" _local/stage/notices/{{ .Os }}_{{ .Arch }}'
        - cp _local/stage/notices/{{ .Os }}_{{ .Arch }}/kubectl-fieldplane.cdx.json
          _local/stage/release/kubectl-fieldplane_v{{ .Version }}_{{ .Os }}_{{ .Arch }}.cdx.json
  # The bundle's install.sh pushes the images with this binary.
  - id: push
    dir: hack/release
    binary: release/{{ .Arch }}/release
    no_unique_dist_dir: "true"
    targets: [LINUX_PLATFORMS]
    ldflags: -s -w
    hooks:
      post: '{{ .Env.WRITE_NOTICES }} "{{ .Path }}" _local/stage/bundle/release/{{ .Arch }}'

archives:
  - id: plugin
    ids: [plugin]
    name_template: kubectl-fieldplane_v{{ .Version }}_{{ .Os }}_{{ .Arch }}
    format_overrides: [{goos: windows, formats: [zip]}]
    # Fixed owners, modes and times make the archives reproducible.
    builds_info: &executable {owner: root, group: root, mode: 0755, mtime: "{{ .Env.COMMIT_DATE }}"}
    files:
      - src: _local/stage/notices/{{ .Os }}_{{ .Arch }}/*
        strip_parent: true
        info: &data {<<: *executable, mode: 0644}
      - src: hack/release/kubectl_complete-fieldplane{{ if eq .Os "windows" }}.cmd{{ end }}
        strip_parent: true
        info: *executable
  - {id: schemas, name_template: schemas, meta: true, files: [{src: artifacts/schemas, dst: schemas, info: *data}]}
  - {id: monitoring, name_template: monitoring, meta: true, files: [{src: artifacts/monitoring, dst: monitoring, info: *data}]}
  # The bundle for air-gapped installations contains the archives above, so it must be the last.
  - id: bundle
    name_template: fieldplane_v{{ .Version }}_bundle
    meta: true
    formats: [tar]
    wrap_in_directory: fieldplane-v{{ .Version }}
    files:
      - {src: hack/release/install.sh, strip_parent: true, info: *executable}
      - {src: "_local/stage/release/*.{yaml,tgz}", strip_parent: true, info: *data}
      - {src: "_local/stage/dist/*.{tar.gz,zip}", strip_parent: true, info: *data}
      - {src: _local/stage/dist/release, dst: release, info: *executable}
      - {src: _local/stage/bundle, dst: ., info: *data}
      - {src: _local/images, dst: images, info: *data}

krews:
  - ids: [plugin]
    repository: {owner: kubernetes-sigs, name: krew-index}
    skip_upload: true
    homepage: https://github.com/fieldplane/fieldplane
    url_template: https://github.com/fieldplane/fieldplane/releases/download/v{{ .Version }}/{{ .ArtifactName }}
    short_description: Show the plant, control Units and approve machines
    description: |
      Show the state of a plant's machines and field devices. Hold, restart, start and stop its Units.
      Watch and write their tags. Find machines and approve them. The cluster needs fieldplane.

checksum:
  name_template: SHA256SUMS
  extra_files: [{glob: _local/stage/release/*}]

# These flags keep cosign offline. Without them, it would record the signature in a public transparency log.
signs:
  - artifacts: checksum
    signature: ${artifact}.sigstore.json
    cmd: cosign
    args: [sign-blob, --use-signing-config=false, --tlog-upload=false, "--key=${SIGN_KEY}", "--bundle=${signature}", "${artifact}"]
