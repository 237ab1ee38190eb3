# Builds the demo for users without Go. The archive has the repository's layout, so the documented commands work in it.
# make release runs this file before .goreleaser.yaml, and make test-extended runs only this one.
version: 2
project_name: fieldplane-demo
dist: _local/stage/dist
snapshot:
  version_template: '{{ trimprefix .Env.VERSION "v" }}'

before:
  hooks:
    - mkdir -p _local/stage/demo/_local/bin
    - sh -c 'git ls-files ":(glob)*.md" LICENSE artifacts docs | tar -cf - -T - | tar -xf - -C _local/stage/demo'
    - ln -s _local/bin/fieldplane-local _local/stage/demo/fieldplane-local
    - ln -s controlplane _local/stage/demo/_local/bin/kube-apiserver
    - ln -s controlplane _local/stage/demo/_local/bin/kube-controller-manager
    - ln -s controlplane _local/stage/demo/_local/bin/kube-scheduler

builds:
  - &product
    id: server
    main: ./cmd/fieldplane-apiserver
    binary: _local/bin/fieldplane-apiserver
    targets: [LINUX_PLATFORMS]
    ldflags: -s -w -X github.com/fieldplane/fieldplane/pkg/version.Version={{ .Version }}
    mod_timestamp: "{{ .Env.SOURCE_DATE_EPOCH }}"
    hooks:
      post: '{{ .Env.WRITE_NOTICES }} "{{ .Path }}" _local/stage/licenses/{{ .Arch }}/{{ base .Path }}'
  - {<<: *product, id: probe, main: ./cmd/io-probe, binary: _local/bin/io-probe}
  - {<<: *product, id: runtime, main: ./cmd/unit-runtime, binary: _local/bin/unit-runtime}
  - {<<: *product, id: plugin, main: ./cmd/kubectl-fieldplane, binary: _local/bin/kubectl-fieldplane}
  - {<<: *product, id: local, dir: test, main: ./demo/fieldplane-local, binary: _local/bin/fieldplane-local}
  - {<<: *product, id: plant, dir: test, main: ./demo/plant/cmd/plant, binary: _local/bin/plant}
  - &kubernetes
    <<: *product
    id: controlplane
    dir: test/framework/localcluster
    main: ./controlplane
    binary: _local/bin/controlplane
    ldflags: -s -w {{ .Env.KUBERNETES_LDFLAGS }}
  - {<<: *kubernetes, id: etcd, main: ./etcd, binary: _local/bin/etcd}
  - {<<: *kubernetes, id: kubectl, main: ./kubectl, binary: _local/bin/kubectl}

archives:
  - name_template: fieldplane-demo_{{ .Os }}_{{ .Arch }}
    formats: [tar.gz]
    wrap_in_directory: fieldplane-demo
    builds_info: &executable {owner: root, group: root, mode: 0755, mtime: "{{ .Env.COMMIT_DATE }}"}
    files:
      - {src: _local/stage/demo, dst: ., info: &data {<<: *executable, mode: 0644}}
      - {src: "_local/stage/licenses/{{ .Arch }}", dst: licenses, info: *data}

checksum:
  disable: true
