# Run with: test/run --all --stage lint
# gofmt, vet and staticcheck are not listed, because every test/run checks them.
version: "2"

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
    - unconvert
    - usestdlibvars
  exclusions:
    presets:
      - std-error-handling

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
