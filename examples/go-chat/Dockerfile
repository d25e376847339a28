# Builds the image of the chat. Run it in the root of the repository:
#
#   docker build -f examples/go-chat/Dockerfile -t go-chat .
FROM golang:1.27-bookworm AS compiled
WORKDIR /src
COPY go.mod go.sum ./
COPY proto proto
COPY client client
COPY internal internal
COPY examples/go-chat examples/go-chat
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
	CGO_ENABLED=0 go build -trimpath -buildvcs=false -o /go-chat ./examples/go-chat

FROM scratch
COPY --from=compiled /go-chat /go-chat
USER 65532:65532
ENV CHAT_LISTEN=:50051
ENTRYPOINT ["/go-chat"]
