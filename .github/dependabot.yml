# One pull request a week for each ecosystem. CONTRIBUTING.md has the steps after an update.
version: 2
updates:
  - package-ecosystem: gomod
    directories: [/, /.ci/pinned/*]
    schedule: {interval: weekly}
    groups:
      go: {patterns: ["*"]}
    ignore:
      # go.mod has the reasons.
      - dependency-name: github.com/klauspost/compress
      - dependency-name: go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc

  - package-ecosystem: npm
    directories: [/web, /clients/node, /examples/*, /tests/phoenixjs, /tests/outbox, /.ci/pinned]
    schedule: {interval: weekly}
    groups:
      npm: {patterns: ["*"]}
    ignore:
      # The tests install these earlier versions on purpose.
      - dependency-name: phoenix-*

  - package-ecosystem: pip
    directory: /examples/python-inbox
    schedule: {interval: weekly}

  - package-ecosystem: docker
    directory: /deploy/docker
    schedule: {interval: weekly}

  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: weekly}
    groups:
      actions: {patterns: ["*"]}
