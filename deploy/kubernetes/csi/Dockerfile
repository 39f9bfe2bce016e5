# The image of the CSI node plugin and the launcher: strake, and the programs that make, mount
# and grow file systems. `make image-csi` builds it.
# The release decides which features mkfs enables: Debian 12's file systems mount on Linux 5.10.
FROM debian:12-slim
RUN apt-get update && apt-get install -y --no-install-recommends e2fsprogs mount util-linux xfsprogs && rm -rf /var/lib/apt/lists/*
COPY strake /strake
ENTRYPOINT ["/strake"]
CMD ["--help"]
