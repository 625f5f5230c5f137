# Runs a Wherry node in a container. The image is built from local files only: it needs no base image and no registry.
#
#   ./scripts/build.sh                # writes dist/wherry
#   bun scripts/container_root.ts     # writes dist/root: ip, nft, git, other tools and their libraries, from Debian
#   docker build -t wherry .
#   docker run -d --name wherry --privileged --net=host --pid=host --cgroupns=host \
#     -v /sys/fs/cgroup:/sys/fs/cgroup \
#     -v /var/run/docker.sock:/var/run/docker.sock \
#     -v /var/lib/wherry:/var/lib/wherry:rshared \
#     wherry up
#
# Instead of --privileged, you can enable ip_forward on the host and pass:
#   --cap-add NET_ADMIN --cap-add NET_RAW --cap-add SYS_ADMIN --cap-add SYS_PTRACE
#   --security-opt seccomp=unconfined --security-opt apparmor=unconfined
#
# The Service proxy runs in the same container, so a restart breaks the connections that it proxies. Pods keep running.
#
# The data directory must have the same path inside and outside the container, because Docker mounts pod volumes by
# that path. ":rshared" lets Docker see Wherry's mounts: in-memory Secrets, subPath, and local volumes for backup agents.
# Pod metrics and pod-level resource limits need the host's cgroups. With the systemd cgroup driver, those limits also
# need --privileged, to run the host's systemctl.
FROM scratch
COPY dist/root/ /
COPY dist/wherry /usr/local/bin/wherry
ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/tmp
# A new executable would be lost with the container, so upgrade by replacing the image.
ENV WHERRY_DISABLE_UPGRADE=true
VOLUME /var/lib/wherry
STOPSIGNAL SIGTERM
ENTRYPOINT ["/usr/local/bin/wherry"]
CMD ["up"]
