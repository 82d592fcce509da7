# `make lint` installs the pinned version of golangci-lint and runs it.
version: "2"

run:
  build-tags: [dist]

formatters:
  enable: [gofmt]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0

linters:
  default: standard # errcheck, govet, ineffassign, staticcheck, unused
  enable:
    - depguard
    - errorlint
    - forbidigo
    - funlen
    - gochecknoinits
    - lll
    - misspell
    - nolintlint
    - reassign
    - revive
    - unconvert

  settings:
    # Imports point one way: see docs/design/README.md.
    depguard:
      rules:
        model:
          files: ["${base-path}/model/**", "!$test"]
          list-mode: lax
          allow:
            - github.com/ovn-vpc/ovn-vpc/model
            - github.com/ovn-vpc/ovn-vpc/internal/ipam
          deny: &upward
            - {pkg: github.com/ovn-vpc/ovn-vpc, desc: a package may import only the layers below it}
        nbdb:
          files: ["${base-path}/nbdb/**", "!$test"]
          list-mode: lax
          allow:
            - github.com/ovn-vpc/ovn-vpc/nbdb
            - github.com/ovn-vpc/ovn-vpc/internal/tlsfiles
          deny: *upward
        translate-agent-ovs:
          files: ["${base-path}/translate/**", "${base-path}/internal/{agent,ovs}/**", "!$test"]
          list-mode: lax
          allow:
            - github.com/ovn-vpc/ovn-vpc/model
            - github.com/ovn-vpc/ovn-vpc/nbdb
            - github.com/ovn-vpc/ovn-vpc/translate
            - github.com/ovn-vpc/ovn-vpc/internal/ipam
            - github.com/ovn-vpc/ovn-vpc/internal/nsthread
            - github.com/ovn-vpc/ovn-vpc/internal/ovs
          deny: *upward
        client:
          files: ["${base-path}/server/{api,client}/**", "!$test"]
          list-mode: lax
          allow:
            - github.com/ovn-vpc/ovn-vpc/model
            - github.com/ovn-vpc/ovn-vpc/nbdb/txn
            - github.com/ovn-vpc/ovn-vpc/server/api
            - github.com/ovn-vpc/ovn-vpc/internal/tlsfiles
          deny: *upward
        core:
          files: ["${base-path}/internal/{store,plan,history,drift}/**", "!$test"]
          deny:
            - {pkg: github.com/ovn-vpc/ovn-vpc/internal/analysis, desc: analysis is passed in as a plan.Gate}
        product:
          files: ["$all", "!$test", "!${base-path}/{test,hack}/**", "!${base-path}/internal/{lab,golden,testflag}/**", "!**/servertest/**"]
          deny:
            - {pkg: github.com/ovn-vpc/ovn-vpc/internal/lab, desc: the binary must not link test code}
            - {pkg: github.com/ovn-vpc/ovn-vpc/test, desc: the binary must not link test code}
            - {pkg: github.com/ovn-vpc/ovn-vpc/server/internal/servertest, desc: the binary must not link test code}
            - {pkg: github.com/stretchr/testify, desc: the binary must not link test code}
        ovsdb:
          files: ["$all", "!$test", "!${base-path}/{nbdb,test,hack}/**"]
          deny:
            - {pkg: github.com/ovn-kubernetes/libovsdb, desc: use package nbdb}
            - {pkg: github.com/cenkalti/rpc2, desc: use package nbdb}
        yaml:
          files: ["$all", "!$test", "!${base-path}/model/**"]
          deny:
            - {pkg: gopkg.in/yaml.v3, desc: only the model packages read and write YAML}
        frontends:
          files: ["$all", "!$test", "!${base-path}/{server,test,hack}/**", "!${base-path}/internal/{cli,lab}/**"]
          deny:
            - {pkg: net/http, desc: HTTP belongs in the server and the CLI}
            - {pkg: github.com/spf13/cobra, desc: flags belong in the CLI}
    errorlint:
      errorf: false # %v deliberately hides a cause from errors.As
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^testing\.(T|B|F|TB)\.Skip(f|Now)?$
          msg: a test that lacks a prerequisite must fail; for slow tests use testflag.LongOnly
        # KindVPC is allowed, because a VPC is the scope of a transaction.
        - pattern: ^model\.(Kind([A-HJ-UW-Z]\w+|V[a-z]\w+|VPC\w+)|\w+Spec)$
          msg: the core must not name a kind
    funlen: {lines: 60, statements: -1}
    lll: {line-length: 140}
    misspell: {locale: US}
    nolintlint: {require-explanation: true, require-specific: true}
    reassign: {patterns: [".*"]}
    revive:
      rules:
        - name: error-naming
        - name: error-strings
        - name: exported
        - name: file-length-limit
          arguments: [{max: 500}]
        - name: package-comments
        - name: receiver-naming

  exclusions:
    presets: [std-error-handling]
    rules:
      - {linters: [forbidigo], text: must not name a kind, path-except: ^internal/(store|plan|history|drift|engine)/}
      - {linters: [forbidigo], text: must not name a kind, path: _test\.go$}
      - {linters: [errcheck, forbidigo, gochecknoinits], path: ^internal/testflag/}
      - {linters: [errcheck, funlen, lll], path: _test\.go$}
      - {linters: [lll], source: 'doc:"'} # struct tags cannot be wrapped
