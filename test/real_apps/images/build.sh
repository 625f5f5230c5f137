#!/bin/bash
# Builds images of real applications from packages (Debian, conda-forge, npm and PyPI) into the local Docker, so that no
# image registry is needed. Needs root, Debian and debootstrap; Gitea also needs micromamba, and Python needs pip.
#
#   build.sh [NAME...]    builds the images of NAME.sh in this directory (default: all), unless they exist
#
# The images follow the official ones: user, VOLUME, EXPOSE, STOPSIGNAL, variables, and an entrypoint that runs chown.
# Their names start with PREFIX, so that they replace no image of yours. WORK is a scratch directory.
set -euo pipefail
PREFIX=${PREFIX:-localhost:5000}
WORK=${WORK:-/var/tmp/real-images}
BASE=$WORK/base
ROOT=$WORK/root
here=$(dirname "$(realpath "$0")")
export DOCKER_BUILDKIT=0 DEBIAN_FRONTEND=noninteractive

have() { docker image inspect "$PREFIX/$1" >/dev/null 2>&1; }
need() { command -v "$1" >/dev/null || { echo "cannot build the images: install $1" >&2; exit 1; }; }
unmount() { ! mountpoint -q "$ROOT" || umount -R "$ROOT"; }

# Makes $BASE the tree of a Debian release, and imports it as an image.
base() {
  local release=${1:-bookworm} version=12
  BASE=$WORK/base
  [ "$release" = bookworm ] || { BASE=$WORK/$release; version=13; }
  mkdir -p "$WORK"
  if [ ! -e "$BASE.done" ]; then
    need debootstrap
    rm -rf "$BASE"
    local mirror
    # shellcheck disable=SC2016 # apt-get expands $(REPO_URI)
    mirror=$(apt-get indextargets --no-release-info --format '$(REPO_URI)' | awk '/\/debian\/?$/ && !/docker/ && !n++')
    debootstrap --variant=minbase --include=curl,ca-certificates,procps "$release" "$BASE" "$mirror" \
      >"$WORK/debootstrap.log"
    printf 'path-exclude=/usr/share/%s/*\n' doc man locale info >"$BASE/etc/dpkg/dpkg.cfg.d/small"
    echo force-unsafe-io >>"$BASE/etc/dpkg/dpkg.cfg.d/small"
    printf '#!/bin/sh\nexit 101\n' >"$BASE/usr/sbin/policy-rc.d"
    chmod +x "$BASE/usr/sbin/policy-rc.d"
    cp /etc/hosts /etc/resolv.conf "$BASE/etc/"
    chroot "$BASE" apt-get update -qq
    rm -rf "$BASE"/usr/share/{doc,man,locale,info}/* "$BASE"/var/cache/apt/archives/*.deb
    touch "$BASE.done"
  fi
  have "debian:$version" ||
    tar -C "$BASE" --exclude=./{var/lib/apt/lists,var/cache/apt,etc/hosts,etc/resolv.conf,etc/apt/sources.list} -c . |
    docker import -c 'CMD ["bash"]' - "$PREFIX/debian:$version" >/dev/null
}

# A layer is what is written to $ROOT between `begin [trixie]` and `finish TAG FROM`, which reads more Dockerfile lines.
begin() {
  base "$@"
  rm -rf "$WORK"/{upper,work}
  mkdir -p "$WORK"/{upper,work} "$ROOT"
  mount -t overlay overlay -o "lowerdir=$BASE,upperdir=$WORK/upper,workdir=$WORK/work" "$ROOT"
  mount -t proc proc "$ROOT/proc"
}

packages() {
  chroot "$ROOT" apt-get install -y -qq --no-install-recommends "$@" >"$WORK/apt.log" 2>&1 ||
    { tail "$WORK/apt.log" >&2; exit 1; }
}

script() { install -D /dev/stdin "$ROOT$1"; }

apache_foreground() {
  script /usr/local/bin/apache2-foreground <<'END'
#!/bin/bash
. /etc/apache2/envvars
mkdir -p "$APACHE_RUN_DIR" "$APACHE_LOCK_DIR"
rm -f "$APACHE_PID_FILE"
exec apache2 -DFOREGROUND
END
}

finish() {
  unmount
  rm -rf "$WORK"/upper/var/{cache,log}/apt "$WORK/context"
  mkdir "$WORK/context"
  find "$WORK/upper" -type c -delete # overlayfs whiteouts
  tar -C "$WORK/upper" --numeric-owner -cf "$WORK/context/layer.tar" .
  { echo "FROM $PREFIX/$2"; echo "ADD layer.tar /"; cat; } >"$WORK/context/Dockerfile"
  docker build -q -t "$PREFIX/$1" "$WORK/context" >/dev/null 2>"$WORK/build.log" || { cat "$WORK/build.log" >&2; exit 1; }
  rm -rf "$WORK"/{context,upper,work}
  echo "built $PREFIX/$1"
}

all=(postgres postgres-next postgres-majors pgvector mariadb wordpress gitea node-red python mediawiki mosquitto redis
  fastapi rails php php-apache languages crowd)
[ $# -gt 0 ] || set -- "${all[@]}"
for name; do
  [[ " ${all[*]} " == *" $name "* ]] || { echo "unknown image \"$name\": choose from ${all[*]}" >&2; exit 2; }
done
# Two runs would share one scratch directory.
mkdir -p "$WORK"
exec 9>"$WORK/lock"
flock 9
trap unmount EXIT
for name; do . "$here/$name.sh"; done
