# strake's image: the static binary and nothing else. Its context is made by
# `make image`: the binary, and an empty folder that gives volumes mounted for
# data and credentials their owner.
FROM scratch
COPY strake /strake
COPY --chown=65532:65532 empty /var/lib/strake
COPY --chown=65532:65532 empty /etc/strake/credentials/meta
COPY --chown=65532:65532 empty /etc/strake/credentials/chunk
COPY --chown=65532:65532 empty /etc/strake/credentials/admin
USER 65532:65532
WORKDIR /var/lib/strake
# Alive, not ready: who waits for a cell asks with --ready.
HEALTHCHECK --interval=5s --timeout=4s --start-period=10s --retries=3 CMD ["/strake", "health"]
ENTRYPOINT ["/strake"]
CMD ["--help"]
