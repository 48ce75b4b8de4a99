version: "2"

run:
  timeout: 15m
  build-tags: [browser, deploy, jvm, install, recovery, promtool]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

linters:
  default: none
  enable:
    - bodyclose
    - copyloopvar
    - depguard
    - errcheck
    - errorlint
    - exhaustive
    - forbidigo
    - funlen
    - gochecknoinits
    - gocognit
    - gosec
    - govet
    - ineffassign
    - interfacebloat
    - misspell
    - nilerr
    - nolintlint
    - revive
    - staticcheck
    - unconvert
    - unparam
    - unused
    - wastedassign
  settings:
    exhaustive:
      default-signifies-exhaustive: true
    funlen:
      lines: 100
      statements: -1
    gocognit:
      min-complexity: 40
    interfacebloat:
      # storage.Node is six methods, as its proto service; an image's read side is the one larger exception.
      max: 6
    nolintlint:
      require-explanation: true
      require-specific: true
    depguard:
      rules:
        pure-formats:
          files:
            - "**/services/kafka/**/*.go"
            - "!$test"
          deny:
            - pkg: os
              desc: formats and rules of Kafka are pure; files belong to the services
            - pkg: net/http
              desc: formats and rules of Kafka are pure; sockets belong to the services
            - pkg: net$
              desc: formats and rules of Kafka are pure; sockets belong to the services
            - pkg: log
              desc: pure code returns errors
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^time\.Sleep$
          msg: wait for the event itself, or with a timer beside a context
        - pattern: ^panic$
          msg: return an error; nothing that comes from outside may end the process
        - pattern: ^log\.(Print|Printf|Println|Fatal|Fatalf|Fatalln|Panic|Panicf|Panicln)$
          msg: use the slog.Logger that is passed in; only main ends the process
        - pattern: ^os\.Exit$
          msg: return an error; only main ends the process
    revive:
      rules:
        - name: exported
        - name: package-comments
        - name: file-length-limit
          arguments: [{max: 800, skipComments: false, skipBlankLines: false}]
        - name: error-naming
        - name: error-strings
        - name: receiver-naming
        - name: unexported-return
        - name: unused-parameter
        - name: var-naming
        - name: context-as-argument
        - name: dot-imports
        - name: indent-error-flow
  exclusions:
    generated: strict
    presets:
      # Closing what was only read, and printing, have no errors that anybody could act on.
      - std-error-handling
    rules:
      - path: _test\.go
        linters: [funlen, gocognit, bodyclose, errcheck, nilerr]
      - path: _test\.go
        linters: [forbidigo]
        text: os\.Exit|panic
      - path: _test\.go
        linters: [revive]
        text: file-length-limit|unused-parameter
      - path: (services/cmd/|services/e2e/bench/).*\.go
        linters: [forbidigo]
      # Error codes have Kafka's names.
      - path: services/kafka/errcode/errcode\.go
        linters: [revive]
        text: var-naming
      # A config that is not in the table, or of another type, is a mistake of the calling code that its first test shows.
      - path: services/kafka/configdef/(node|resolve)\.go
        linters: [forbidigo]
        text: panic
      - path: services/lib/metadata/image\.go
        linters: [interfacebloat]
