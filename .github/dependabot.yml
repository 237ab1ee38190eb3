version: 2
updates:
  # The modules must have equal versions of their dependencies, so one pull request changes all of them.
  # The modules in test/talos, test/node/helm and test/interop/gitops/argo keep the versions of Talos, Helm and Argo CD.
  - package-ecosystem: gomod
    directories: [/, /test, /hack/release, /hack/tools]
    schedule:
      interval: weekly
    groups:
      kubernetes:
        patterns: ["k8s.io/*", "sigs.k8s.io/*", "go.etcd.io/*"]
      go:
        patterns: ["*"]
  - package-ecosystem: npm
    directories: [/pkg/console/web, /test/framework/browser, "/test/interop/*/*"]
    schedule:
      interval: monthly
    groups:
      npm:
        patterns: ["*"]
  - package-ecosystem: github-actions
    directories: [/, /.github/actions/setup]
    schedule:
      interval: monthly
