# See docs/guide/containers.md.

FROM --platform=$BUILDPLATFORM golang:1.27 AS build
WORKDIR /src
ENV CGO_ENABLED=0 GOFLAGS=-trimpath
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN go run ./packaging
ARG TARGETARCH VERSION
RUN GOARCH=$TARGETARCH go build -o build/pinfold \
    -ldflags="-s -w ${VERSION:+-X github.com/pinfold/pinfold/internal/cli.Version=$VERSION}" .

# notify.command needs a shell, and traffic.schedule needs time zones.
FROM alpine:3.22
RUN apk add --no-cache ca-certificates tzdata \
    && adduser -D -u 1000 -h /data pinfold
COPY --from=build /src/build/pinfold /usr/bin/
COPY --from=build /src/LICENSE-* /src/build/LICENSES-OF-DEPENDENCIES.txt /usr/share/doc/pinfold/

USER 1000:1000
ENV PINFOLD_PATH=/data/pinfold PINFOLD_CONTAINER=true
VOLUME /data
WORKDIR /data
EXPOSE 9096/tcp 9096/udp 4011/tcp 4011/udp 8082/tcp

# A peer with warnings is still healthy, because a restart would not help it.
HEALTHCHECK --interval=30s --timeout=20s --start-period=5m CMD pinfold health --alive || exit 1

ENTRYPOINT ["pinfold"]
CMD ["up"]
