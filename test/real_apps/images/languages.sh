# Stand-ins for the official images that generated Dockerfiles use. Only the full Node and Python images have compilers.
# They trust this machine's CAs and use its Debian mirror, because builds on them download real dependencies.
# LANGUAGE_TAGS chooses others, such as python-3.12.
bundle=/etc/ssl/certs/ca-certificates.crt
trusts="ENV NODE_EXTRA_CA_CERTS=$bundle SSL_CERT_FILE=$bundle PIP_CERT=$bundle REQUESTS_CA_BUNDLE=$bundle"
trusts+=" DO_NOT_TRACK=1 NEXT_TELEMETRY_DISABLED=1 ASTRO_TELEMETRY_DISABLED=1 NUXT_TELEMETRY_DISABLED=1"
trust() {
  install -D -m 644 "$bundle" "$ROOT$bundle"
  cp "$BASE/etc/apt/sources.list" "$ROOT/etc/apt/sources.list.d/mirror.list"
}
from_conda() {
  need micromamba
  micromamba create -y -q -p "$ROOT/conda" --relocate-prefix /usr/local --always-copy --no-pyc -c conda-forge "$@" >/dev/null
  rm -rf "$ROOT"/conda/{conda-meta,man,share/{doc,man},compiler_compat,lib/*.a,include/unicode} "$ROOT"/usr/local/*
  mv "$ROOT"/conda/* "$ROOT/usr/local/"
  rm -rf "$ROOT/conda"
}

# The JRE's stand-in is the JDK's.
java_image() {
  local tag=$1 jdk from=debian:12 lines=
  have "languages:$tag" && return
  jdk=$(grep -oP '(temurin-|jdk)\K\d+' <<<"$tag")
  [ "$tag" = "eclipse-temurin-$jdk-jdk" ] || { java_image "eclipse-temurin-$jdk-jdk"; from=languages:eclipse-temurin-$jdk-jdk; }
  begin
  case $tag in
  *-jdk)
    need java # for this machine's trust store
    from_conda --no-deps "openjdk=$jdk"
    local home=$ROOT/usr/local/lib/jvm
    [ -d "$home" ] || home=$ROOT/usr/local
    mkdir -p "$ROOT/opt/java"
    mv "$home" "$ROOT/opt/java/openjdk"
    rm -rf "$ROOT"/usr/local "$ROOT"/opt/java/openjdk/{jmods,lib/src.zip}
    mkdir -p "$ROOT/usr/local/bin"
    find "$ROOT/opt/java" -name cacerts -exec cp --remove-destination /etc/ssl/certs/java/cacerts {} \;
    chroot "$ROOT" useradd -m -u 1000 ubuntu
    trust
    lines='ENV JAVA_HOME=/opt/java/openjdk PATH=/opt/java/openjdk/bin:/usr/local/bin:/usr/sbin:/usr/bin:/bin LANG=C.UTF-8'
    ;;
  maven-* | gradle-*) from_conda --no-deps "$(cut -d- -f1,2 --output-delimiter== <<<"$tag")" ;;
  esac
  finish "languages:$tag" "$from" <<<"$lines"
}

language_image() {
  case $1 in eclipse-temurin-* | maven-* | gradle-*) java_image "$1"; return ;; esac
  local tag=$1 from=debian:12 lines=$trusts version
  have "languages:$tag" && return
  case $tag in *-slim | nginx | go | compilers) ;; *) language_image compilers; from=languages:compilers ;; esac
  version=$(cut -d- -f2 <<<"$tag")
  begin
  case $tag in
  compilers) packages g++ make git python3 pkg-config libpq-dev ;;
  node-*) from_conda "nodejs=$version"; chroot "$ROOT" useradd -m -u 1000 node ;;
  python-*) from_conda "python=$version" pip ;;
  go)
    need go
    cp -aL "$(go env GOROOT)" "$ROOT/usr/local/go"
    rm -rf "$ROOT"/usr/local/go/{test,api,doc}
    lines='ENV GOTOOLCHAIN=local GOPATH=/go PATH=/go/bin:/usr/local/go/bin:/usr/sbin:/usr/bin:/bin'
    ;;
  nginx)
    packages nginx-light
    chroot "$ROOT" useradd --system --uid 101 --user-group nginx
    # Debian compiles other paths for temporary files into nginx.
    mkdir -p "$ROOT/var/cache/nginx"
    rm -rf "$ROOT/var/lib/nginx"
    ln -s /var/cache/nginx "$ROOT/var/lib/nginx"
    lines=$'EXPOSE 80\nSTOPSIGNAL SIGQUIT'
    ;;
  esac
  trust
  finish "languages:$tag" "$from" <<<"$lines"
}

base
for tag in ${LANGUAGE_TAGS-nginx node-24-slim node-24 python-3.13-slim go}; do language_image "$tag"; done
