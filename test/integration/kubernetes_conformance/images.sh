#!/bin/bash
# Builds stand-ins for the suite's images from its own programs and from Debian, so that no image registry is needed.
#
#   images.sh SOURCE PROGRAMS WORK ARCHIVE
#
# SOURCE is Kubernetes' module, and PROGRAMS has the programs of programs.ts. WORK keeps Debian's files between runs.
set -euo pipefail
source=$1 programs=$2 work=$3 archive=$4
prefix=wherry-conformance
export DOCKER_BUILDKIT=0 DEBIAN_FRONTEND=noninteractive
built=()

debian() {
  [ ! -e "$work/debian.done" ] || return 0
  local root=$work/debian mirror
  rm -rf "$root"
  # shellcheck disable=SC2016 # apt-get expands $(REPO_URI)
  mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' | awk '/\/debian\/?$/ && !/docker/ && !n++')
  debootstrap --variant=minbase --include=curl,ca-certificates,procps bookworm "$root" "$mirror"
  printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$root/usr/sbin/policy-rc.d"
  cp /etc/hosts /etc/resolv.conf "$root/etc/"
  chroot "$root" sh -ec 'apt-get update -qq
    apt-get install -y -qq --no-install-recommends busybox dnsutils netcat-openbsd netcat-traditional iproute2 iperf \
      socat wget conntrack nginx-light
    groupadd -g 50000 group-defined-in-image
    useradd -u 1000 -G 50000 user-defined-in-image
    echo tries=1 >/etc/wgetrc'
  rm -rf "$root"/usr/share/{doc,man,locale,info} "$root"/var/{cache,lib,log}/apt "$root"/etc/{hosts,resolv.conf}
  touch "$work/debian.done"
}

# image NAME FROM [DOCKERFILE_LINE...] adds the files of the current directory as a layer, and then deletes them.
image() {
  local name=$prefix/$1 from=$2
  shift 2
  [ "$from" = scratch ] || from=$prefix/$from
  tar --numeric-owner -cf ../context/layer.tar .
  find . -mindepth 1 -delete
  printf '%s\n' "FROM $from" 'ADD layer.tar /' "$@" >../context/Dockerfile
  docker build -q -t "$name" ../context
  built+=("$name")
}

# blob DIRECTORY FILE MEDIA_TYPE adds a file to the registry in agnhost, and prints its descriptor.
blob() {
  local hash
  hash=$(sha256sum <"$2" | cut -c1-64)
  install -Dm644 "$2" "var/registry/pause/$1/sha256/${hash:0:2}/$hash/data"
  echo "{\"mediaType\":\"application/vnd.oci.image.$3\",\"digest\":\"sha256:$hash\",\"size\":$(stat -c%s "$2")}"
}

# The registry in agnhost serves one image, pause:testing, to the tests of pull secrets.
agnhost_registry() {
  local layer config manifest
  layer=$(blob blobs ../pause.tar layer.v1.tar)
  jq --arg architecture "$(dpkg --print-architecture)" '{$architecture, os: "linux",
    config: {User: "65535", Entrypoint: ["/pause"]}, rootfs: {type: "layers", diff_ids: [.digest]}}' \
    <<<"$layer" >../config.json
  config=$(blob blobs ../config.json config.v1+json)
  jq -n --argjson config "$config" --argjson layer "$layer" \
    '{schemaVersion: 2, mediaType: "application/vnd.oci.image.manifest.v1+json", $config, layers: [$layer]}' \
    >../manifest.json
  manifest=$(blob manifests ../manifest.json manifest.v1+json)
  jq -r .digest <<<"$manifest" >var/registry/pause/manifests/testing
}

mkdir -p "$work"
debian
rm -rf "$work"/{layer,context}
mkdir "$work"/{layer,context}
cd "$work/layer"

gcc -static -Os -s -o pause "$source/build/pause/linux/pause.c"
tar -cf ../pause.tar pause
image pause:3.10.2 scratch 'USER 65535:65535' 'ENTRYPOINT ["/pause"]'

tar -C ../debian --numeric-owner -c . | docker import - $prefix/debian:12
built+=("$prefix/debian:12")
for name in glibc-dns-testing:2.1.1 ipc-utils:1.4 distroless-iptables:v0.9.9; do image $name debian:12; done
image nonroot:1.5 debian:12 'USER 1234'

# As on Alpine, the shell and the common commands are BusyBox's.
mkdir -p usr/bin
for name in $(chroot ../debian busybox --list | grep -vxE 'busybox|nc|ip|nslookup|nsenter|wget'); do
  ln -s busybox "usr/bin/$name"
done
image like-alpine:1 debian:12 'CMD ["sh"]'

mkdir -p usr/{,local/}bin
ln -s nc.traditional usr/bin/nc
ln -s busybox usr/bin/nslookup
ln -s /bin/bash usr/local/bin/sh # Debian's ash drops variables with names such as a-b.
image busybox:1.37.0-2 like-alpine:1

for tag in 1.27.0-2 1.28.0-2 latest; do
  mkdir -p etc/nginx usr/share/nginx/html
  echo "<h1>Welcome to nginx!</h1> $tag" >usr/share/nginx/html/index.html
  echo 'events {} error_log stderr; http { access_log /dev/stdout; server { listen 80; root /usr/share/nginx/html; } }' \
    >etc/nginx/nginx.conf
  image nginx:$tag like-alpine:1 'STOPSIGNAL SIGQUIT' 'CMD ["nginx", "-g", "daemon off;"]'
done

agnhost_registry
cp "$programs/agnhost" "$source"/test/images/agnhost/porter/localhost.* .
ln -s agnhost agnhost-2
mkdir uploads
image agnhost:2.66.1 like-alpine:1 'ENTRYPOINT ["/agnhost"]' 'CMD ["pause"]'
touch older
image agnhost:2.55 agnhost:2.66.1

for name in kitten nautilus; do
  cp "$source/test/images/$name"/html/* .
  mkdir etc
  echo 'NAME="Stand-in for Alpine Linux"' >etc/os-release
  image $name:1.8 agnhost:2.66.1 'CMD ["test-webserver"]'
done

install -Dm6755 "$programs/nonewprivs" usr/local/bin/nnp
image nonewprivs:1.4 like-alpine:1 'CMD ["nnp"]'
install -D "$programs/etcd" usr/local/bin/etcd
image etcd:3.7.0-0 like-alpine:1
for name in sample-apiserver:1.29.2 regression-issue-74839:1.5; do
  cp "$programs/${name%:*}" .
  image $name like-alpine:1 "ENTRYPOINT [\"/${name%:*}\"]"
done

docker save -o "$archive.partial" "${built[@]}"
mv "$archive.partial" "$archive"
docker rmi "${built[@]}"
