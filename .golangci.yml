# Run with: test/run --all --stage lint
# gofmt, vet and staticcheck are not listed, because test/run --full checks them.
version: "2"

run:
  tests: false

linters:
  default: none
  enable:
    - asasalint
    - bidichk
    - copyloopvar
    - errcheck
    - errorlint
    - gocheckcompilerdirectives
    - ineffassign
    - makezero
    - misspell
    - nolintlint
    - nosprintfhostport
    - reassign
  settings:
    errcheck: # to ignore any other error, assign it to _
      exclude-functions:
        # These fail only if the connection is gone, or the server is stopping.
        - (net/http.ResponseWriter).Write
        - (net.Conn).SetReadDeadline
        - (net.Conn).SetWriteDeadline
        - (*google.golang.org/grpc.Server).Serve
        # This never fails.
        - (*github.com/cespare/xxhash/v2.Digest).Write
    errorlint: # parsers compare their own sentinel errors, which they never wrap
      asserts: false
      comparison: false
  exclusions:
    presets:
      - std-error-handling
    rules:
      - linters: [errcheck]
        source: '^\s*defer |\.Shutdown\(' # cleanup
      - linters: [errcheck]
        path: ^test/

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
