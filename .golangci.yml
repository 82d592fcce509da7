# `make lint` installs the pinned version of golangci-lint and runs it.
version: "2"

run:
  build-tags: [dist, hosts, provider]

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
        nbdb:
          files: ["${base-path}/nbdb/**", "!$test"]
          list-mode: lax
          allow:
            - github.com/ovn-vpc/ovn-vpc/nbdb
            - github.com/ovn-vpc/ovn-vpc/internal/panics
            - github.com/ovn-vpc/ovn-vpc/internal/sleep
            - github.com/ovn-vpc/ovn-vpc/internal/tlsfiles
          deny: &upward
            - {pkg: github.com/ovn-vpc/ovn-vpc, desc: a package may import only the layers below it}
        model-and-client:
          files: ["${base-path}/model/**", "${base-path}/server/client/**", "!$test"]
          list-mode: lax
          allow:
            - github.com/ovn-vpc/ovn-vpc/model
            - github.com/ovn-vpc/ovn-vpc/nbdb/txn
            - github.com/ovn-vpc/ovn-vpc/internal/progress
            - github.com/ovn-vpc/ovn-vpc/internal/sleep
            - github.com/ovn-vpc/ovn-vpc/internal/textfile
            - github.com/ovn-vpc/ovn-vpc/internal/tlsfiles
          deny: *upward
        leaves:
          files: ["${base-path}/internal/{panics,sleep,textfile}/*.go", "!$test"]
          deny: *upward
        translate:
          files: ["${base-path}/translate/**", "!$test"]
          list-mode: lax
          allow:
            - github.com/ovn-vpc/ovn-vpc/model
            - github.com/ovn-vpc/ovn-vpc/nbdb
            - github.com/ovn-vpc/ovn-vpc/translate
          deny: *upward
        internal:
          files: ["${base-path}/internal/**", "!$test"]
          deny:
            - {pkg: github.com/ovn-vpc/ovn-vpc/server, desc: a package may import only the layers below it}
            - {pkg: github.com/ovn-vpc/ovn-vpc/cmd, desc: a package may import only the layers below it}
        agent:
          files: ["${base-path}/internal/{agent,sbdb}/**", "!$test"]
          deny:
            - {pkg: github.com/ovn-vpc/ovn-vpc/internal/engine, desc: the agent never uses the northbound database}
            - {pkg: github.com/ovn-vpc/ovn-vpc/internal/store, desc: the agent never uses the northbound database}
        core:
          files: ["${base-path}/internal/{store,plan,drift}/**", "!$test"]
          deny:
            - {pkg: github.com/ovn-vpc/ovn-vpc/internal/analysis, desc: analysis is passed in as a plan.Gate}
        product:
          files: ["$all", "!$test", "!${base-path}/{test,hack}/**", "!**/servertest/**"]
          deny:
            - {pkg: github.com/ovn-vpc/ovn-vpc/hack, desc: the binary must not link test code}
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
        http:
          files: ["$all", "!$test", "!${base-path}/{cmd,server,test,hack}/**", "!${base-path}/internal/agent/{httpapi,client}/**"]
          deny:
            - {pkg: net/http, desc: "HTTP belongs in the server, the CLI and the agent's API"}
        frontends:
          files: ["$all", "!$test", "!${base-path}/{cmd,server,test,hack}/**"]
          deny:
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
    lll: {line-length: 140}
    misspell: {locale: US}
    nolintlint: {require-explanation: true, require-specific: true}
    reassign: {patterns: [".*"]}
    revive:
      rules:
        - name: error-naming
        - name: error-strings
        - name: exported
        - name: package-comments
        - name: receiver-naming

  exclusions:
    presets: [std-error-handling]
    rules:
      - {linters: [forbidigo], text: must not name a kind, path-except: ^internal/(store|plan|drift|engine)/}
      - {linters: [forbidigo], text: must not name a kind, path: _test\.go$}
      - {linters: [errcheck, forbidigo, gochecknoinits], path: ^test/support/testflag/}
      - {linters: [errcheck, lll], path: _test\.go$}
      - {linters: [lll], source: 'doc:"'} # struct tags cannot be wrapped
