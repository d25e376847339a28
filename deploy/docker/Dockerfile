# Builds the image of one program: skein-edge, skein-router, skein-presence or skein.
# Run it in the root of the repository:
#
#   docker build -f deploy/docker/Dockerfile --build-arg SERVICE=skein-router -t skein-router .
#
# The image contains the program, its licences and three empty folders. It runs as an unprivileged
# user, and works with a read-only file system. BuildKit builds only the stages that it needs.

# BINARIES=prebuilt copies the program from bin/ instead of compiling it. .ci/images uses it
# for the images of a release, and also writes the notices to bin/.
ARG BINARIES=compiled

FROM golang:1.27-bookworm AS compiled
WORKDIR /src
COPY . .
ARG SERVICE=skein-edge
# The program reports this text after the number of the release. A number replaces it.
ARG VERSION=
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
	CGO_ENABLED=0 go build -trimpath -buildvcs=false \
	-ldflags "-s -w -buildid= -X github.com/skein-mesh/skein/pkg/version.build=$VERSION" \
	-o /image/skein "./cmd/$SERVICE" && \
	CGO_ENABLED=0 go run -trimpath ./.ci/notices linux "$(go env GOARCH)" "./cmd/$SERVICE" >/image/THIRD_PARTY_NOTICES.md
COPY LICENSE /image/

FROM scratch AS prebuilt
ARG SERVICE=skein-edge
COPY bin/$SERVICE /image/skein
COPY LICENSE bin/*.md /image/

FROM $BINARIES AS binaries

# deploy/compose mounts volumes at these folders. A new volume gets the owner of the
# folder.
FROM scratch AS folders
WORKDIR /image/authority
WORKDIR /image/certs
WORKDIR /image/trust

FROM scratch
COPY --from=binaries /image/ /
COPY --from=folders --chown=65532:65532 /image/ /
USER 65532:65532
STOPSIGNAL SIGTERM
# The check limits its own request to 2 s. This timeout also covers its start, which takes long on a busy machine.
HEALTHCHECK --interval=5s --timeout=25s --start-period=30s --retries=5 CMD ["/skein", "healthcheck"]
ENTRYPOINT ["/skein"]
