# hack/lint.sh, for make verify and make format
version: "2"
run:
  build-tags: [extended, robustness]
linters:
  default: none
  enable: [errcheck, gocyclo, gosec, govet, ineffassign, lll, misspell, nolintlint, revive, staticcheck, unconvert, unused]
  settings:
    gocyclo: {min-complexity: 25}
    gosec:
      excludes:
        - G101 # it takes the names of Secrets and of their keys, and the word "bypass", for passwords
        - G104 # errcheck reports unchecked errors
        - G115 # protocols reinterpret and truncate integers on purpose; fuzz tests cover their decoders
        - G304 # flags and arguments name the files that the binaries open
    misspell:
      ignore-rules: [mosquitto, creater] # a broker, and an interface of k8s.io/apiserver
    lll: {line-length: 140, tab-width: 4}
    nolintlint: {require-explanation: true, require-specific: true}
    staticcheck:
      checks: [all, "-QF*", -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -ST1023]
  exclusions:
    generated: strict
    presets: [std-error-handling]
    rules:
      - {path: '(_test\.go$|^test/)', linters: [errcheck]}
      # Tests and tools get no hostile input, and simulators follow long tables of their protocols.
      - {path: '(_test\.go$|test/|^hack/|^pkg/testkit/)', linters: [gocyclo, gosec]}
      # Fixtures are no API, and the cases of a table are easier to compare if all name their parameters.
      - {path: '(_test\.go$|test/)', linters: [revive], text: '^(exported|unused-parameter):'}
      - {path: '_test\.go$', linters: [revive], text: '^dot-imports:', source: runtimetest} # nearly each line uses this fixture
      # The comments of enum values have the form "Name: meaning". They become the lists in the API reference.
      - {path: '^apis/', linters: [revive], text: '^exported: comment on exported const', source: '^\s*// \w+: '}
      - {path: '^apis/', linters: [revive], text: '^var-naming: .* SetDefaults_'} # defaulter-gen finds functions by this prefix
      - {path: '^generated/', linters: [revive], text: '^package-comments:'} # revive skips the generated doc.go
      - {linters: [staticcheck], text: 'SA1019: .*siderolabs/talos/pkg/machinery'} # Talos 1.13 needs what 1.14 deprecates
      - {path: '^test/demo/plant/', text: SA1019} # the simulated machine also reads old configurations
      - {linters: [misspell], source: Äther} # a test value with a letter outside ASCII, where misspell splits the word
      - {source: '^\s*<-', linters: [errcheck]} # waits for a goroutine whose error does not matter
      - {source: '`json:"|^// \+', linters: [lll]} # struct tags and markers of generators cannot be wrapped
formatters:
  enable: [goimports, golines]
  settings:
    golines: {max-len: 140, tab-len: 4, reformat-tags: false}
    goimports:
      local-prefixes: [github.com/fieldplane]
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
