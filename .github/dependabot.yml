# One pull request a week for each ecosystem. CONTRIBUTING.md has the steps after an update.
version: 2
updates:
  - package-ecosystem: gomod
    directories: [/, /.ci/pinned/*]
    schedule: {interval: weekly}
    groups:
      go: {patterns: ["*"]}
    allow:
      - dependency-type: direct
      # Go marks the module of a tool as indirect.
      - {dependency-type: all, dependency-name: github.com/CycloneDX/cyclonedx-gomod}
      - {dependency-type: all, dependency-name: github.com/golangci/golangci-lint/v2}
      - {dependency-type: all, dependency-name: github.com/goreleaser/nfpm/v2}
      - {dependency-type: all, dependency-name: golang.org/x/perf}
      - {dependency-type: all, dependency-name: golang.org/x/vuln}
      - {dependency-type: all, dependency-name: google.golang.org/grpc/cmd/protoc-gen-go-grpc}
      - {dependency-type: all, dependency-name: google.golang.org/protobuf}
      - {dependency-type: all, dependency-name: gotest.tools/gotestsum}
      - {dependency-type: all, dependency-name: helm.sh/helm/v4}
      - {dependency-type: all, dependency-name: sigs.k8s.io/kustomize/kustomize/v5}
    ignore:
      # go.mod has the reasons.
      - dependency-name: github.com/klauspost/compress

  - package-ecosystem: npm
    directories: [/web, /site, /clients/node, /examples/*, /tests/phoenixjs, /tests/outbox, /.ci/pinned]
    schedule: {interval: weekly}
    groups:
      npm: {patterns: ["*"]}
    ignore:
      # The tests install these earlier versions on purpose.
      - dependency-name: phoenix-*
      - dependency-name: react*-18

  - package-ecosystem: pip
    directories: [/clients/python, /examples/python-inbox]
    schedule: {interval: weekly}

  - package-ecosystem: gradle
    directory: /clients/kotlin
    schedule: {interval: weekly}
    groups:
      gradle: {patterns: ["*"]}

  - package-ecosystem: docker
    directory: /deploy/docker
    schedule: {interval: weekly}

  - package-ecosystem: docker-compose
    directories: [/deploy/compose, /deploy/observability]
    schedule: {interval: weekly}
    groups:
      images: {patterns: ["*"]}
    ignore:
      - dependency-name: skein-*

  - package-ecosystem: github-actions
    directories: [/, /.github/actions/*]
    schedule: {interval: weekly}
    groups:
      actions: {patterns: ["*"]}
