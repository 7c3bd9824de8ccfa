# What `make check` runs on all code, tests included. Line width and sizes are checked in test/structure.
version: "2"
run:
  build-tags: [sqlite_fts5, failpoint]
linters:
  default: standard # errcheck, govet, ineffassign, staticcheck, unused
  enable: [bidichk, copyloopvar, forbidigo, gocheckcompilerdirectives, misspell, nolintlint, rowserrcheck, unconvert]
  settings:
    errcheck:
      exclude-functions:
        # Flush returns the first error.
        - (*bufio.Writer).Write
        - (*bufio.Writer).WriteByte
        - (*bufio.Writer).WriteRune
        - (*bufio.Writer).WriteString
        # The client has gone, and nobody else is interested.
        - (net/http.ResponseWriter).Write
        - io.WriteString(net/http.ResponseWriter)
        # As with fmt.Fprintf, a command checks only the output that is its result.
        - chancery/internal/plaintext.Printf
        # Deferred cleanup that the end of the transaction or process does anyway.
        - (*database/sql.Tx).Rollback
        - (*github.com/miekg/pkcs11.Ctx).Finalize
    forbidigo:
      forbid:
        - pattern: '^http\.(DefaultClient|Get|Head|Post|PostForm)$'
          msg: it never gives up, and tests share its connections. In tests use await.Client
    govet:
      settings:
        printf:
          funcs: [chancery/internal/plaintext.Printf]
    misspell:
      ignore-rules: [aproval, nmae] # input of the tests of misspelt members
    nolintlint:
      require-explanation: true
      require-specific: true
    staticcheck:
      checks: [all, -QF*] # QF are an editor's suggestions
  exclusions:
    presets: [std-error-handling] # Close, Remove and printing
    rules:
      - {linters: [errcheck], source: 'defer .*\.(DestroyObject|CloseSession)\('} # cleanup of what ends with the session anyway
      - {linters: [errcheck], source: '<-\w', text: 'value is not checked'} # waiting for an end, whatever its cause
      - {linters: [errcheck], path: _test\.go, text: '\.[Rr]efuses'} # it asserts, and returns the refusal for further checks
formatters:
  enable: [gofmt]
issues:
  max-issues-per-linter: 0
  uniq-by-line: false
  max-same-issues: 0
