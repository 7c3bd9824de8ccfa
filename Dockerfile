# Chancery with SoftHSM on Debian: docs/operating/containers.md. Vendors' PKCS #11 modules need glibc, and their packages apt.
ARG BASE=debian:bookworm-slim
# compiled: from these sources. given: the file chancery.deb beside this one.
ARG PACKAGE=compiled

# On the base itself, so that the program needs no newer C library than the image has.
FROM ${BASE} AS compiled
RUN apt-get update && apt-get install -y --no-install-recommends make git
COPY . /src
RUN make -C /src deb && cp /src/bin/chancery.deb /chancery.deb

FROM scratch AS given
COPY chancery.deb /chancery.deb

FROM ${PACKAGE} AS package

FROM ${BASE}
# useradd writes this date instead of today's. With it, and without the logs and caches below, two builds are identical.
ARG SOURCE_DATE_EPOCH
# A container may lack the user's further groups, so SoftHSM's folders do not rely on the group softhsm.
# Docker gives a new volume the owner of its mount point, so the signer's mount points exist too.
RUN --mount=type=bind,from=package,target=/package set -e; \
    if ! dpkg -s softhsm2 ca-certificates sqlite3 >/dev/null 2>&1; then \
        apt-get update; \
        apt-get install -y --no-install-recommends softhsm2 ca-certificates sqlite3; \
        rm -rf /var/lib/apt/lists/*; \
    fi; \
    groupadd --gid 65532 chancery; \
    useradd -K UID_MAX=65532 --uid 65532 --gid chancery --no-log-init --home-dir /var/lib/chancery --shell /usr/sbin/nologin chancery; \
    dpkg -i /package/chancery.deb; \
    rm -f /var/log/dpkg.log /var/cache/ldconfig/aux-cache; \
    chmod -R a+rX /etc/softhsm; \
    chown -R chancery:chancery /var/lib/softhsm; \
    install -d -m 750 -o chancery -g chancery /var/lib/chancery-signer /var/lib/chancery-signer/journals /run/chancery-hsm
LABEL org.opencontainers.image.title="Chancery" org.opencontainers.image.licenses="Apache-2.0"
# A number, because Kubernetes cannot tell whether a name is root.
USER 65532:65532
# Commands look for the development CA in ./data.
WORKDIR /var/lib/chancery
VOLUME /var/lib/chancery
EXPOSE 8443 8080
ENTRYPOINT ["chancery"]
CMD ["dev", "--https", "0.0.0.0:8443", "--http", "0.0.0.0:8080"]
