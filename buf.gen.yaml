version: v2
clean: true
inputs:
  - directory: .
plugins:
  - local: [go, tool, -modfile=.ci/pinned/misc/go.mod, protoc-gen-go]
    out: proto/gen
    opt: paths=source_relative
  - local: [go, tool, -modfile=.ci/pinned/misc/go.mod, protoc-gen-go-grpc]
    out: proto/gen
    opt: paths=source_relative
