version: "2"

run:
  timeout: 45m
  build-tags: [netgo, osusergo, browser, links, machines, deploy, jvm, install, recovery, promtool, overload, python, snippets]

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
      # These are open sets, of which a switch picks a few.
      ignore-enum-types: 'errcode\.Code$|kmsg\.Key$|protowire\.Number$|reflect\.Kind$|metarecord\.Type$'
    gosec:
      excludes:
        - G104 # errcheck finds unhandled errors.
        - G115 # Kafka's protocol and formats have fixed-width integers everywhere; sizes are checked where they are decoded.
        - G118 # It takes a cancel function in a struct for a lost one; govet finds those that are lost.
        - G701 # There is no SQL.
        - G707 # There is no mail.
        - G404 # math/rand is for jitter and sampling. Secrets come from crypto/rand.
        - G602 # It misreads loops over slices of equal length.
        # The operator names the files, programs and addresses that these rules call tainted.
        - G204
        - G304
        - G702
        - G703
        - G704
      config:
        # Log directories have Kafka's modes. Files with secrets ask for 0600 themselves.
        G301: "0755"
        G302: "0644"
        G306: "0644"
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
            - "**/services/schema/**/*.go"
            - "**/services/extensions/**/*.go"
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
      # Close, Flush and printing need no check. Where closing a written file can lose data, the code syncs or checks it all the same.
      - std-error-handling
    rules:
      - path: _test\.go
        linters: [funlen, gocognit, bodyclose, errcheck, nilerr]
      - path: _test\.go
        linters: [forbidigo]
        # TestSleepsAreInFakeTime decides about time.Sleep.
        text: os\.Exit|panic|time\.Sleep
      - path: _test\.go
        linters: [revive]
        text: file-length-limit|unused-parameter
      # An argument that is always the same still tells the reader of a test what a call is about.
      - path: _test\.go
        linters: [unparam]
        text: always receives
      # A function literal in a table of cases, such as TestOddLeaders$1, has the signature of the table.
      - path: _test\.go
        linters: [unparam]
        text: '^Test\w+\$\d+ - '
      - path: (services/cmd/|services/bench/).*\.go
        linters: [forbidigo]
      # Error codes have Kafka's names.
      - path: services/kafka/errcode/errcode\.go
        linters: [revive]
        text: var-naming
      - path: services/cluster/metadata/image\.go
        linters: [interfacebloat]
