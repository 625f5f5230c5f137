# gitea:1.25.4 and gitea:1.25.5 with OpenSSH, and with GITEA__SECTION__KEY, USER_UID and USER_GID.
if ! have gitea-base:1; then
  begin
  packages git openssh-server
  rm -f "$ROOT"/etc/ssh/ssh_host_*
  chroot "$ROOT" groupadd -g 1000 git
  chroot "$ROOT" useradd -u 1000 -g git -d /data/git -s /bin/bash -p "*" git
  script /usr/bin/entrypoint <<'END'
#!/bin/bash
set -e
[ "$1" = serve ] || exec "$@"
groupmod -o -g "${USER_GID:-1000}" git
usermod -o -u "${USER_UID:-1000}" git 2>/dev/null >&2
ini=/data/gitea/conf/app.ini
mkdir -p /data/{gitea/conf,gitea/log,git/.ssh,ssh} /run/sshd
[ -f $ini ] || printf '%s\n' 'RUN_MODE = prod' '[repository]' 'ROOT = /data/git/repositories' \
  '[server]' 'APP_DATA_PATH = /data/gitea' 'HTTP_PORT = 3000' \
  '[database]' 'DB_TYPE = sqlite3' 'PATH = /data/gitea/gitea.db' \
  '[log]' 'MODE = console' '[security]' 'REVERSE_PROXY_TRUSTED_PROXIES = *' >$ini
env | grep -E '^GITEA__' | while IFS= read -r line; do
  name=${line%%=*}
  name=${name#*__}
  section=${name%%__*}
  grep -qxF "[$section]" $ini || echo "[$section]" >>$ini
  S="[$section]" K=${name#*__} V=${line#*=} awk '
    /^\[/ { here = $0 == ENVIRON["S"]; print; if (here) print ENVIRON["K"] " = " ENVIRON["V"]; next }
    !(here && $1 == ENVIRON["K"])' $ini >$ini.new
  mv $ini.new $ini
done
chown -R git:git /data/gitea /data/git
[ -f /data/ssh/key ] || ssh-keygen -q -t ed25519 -N '' -f /data/ssh/key
/usr/sbin/sshd -D -e -h /data/ssh/key -o PasswordAuthentication=no -o AllowUsers=git -o AcceptEnv=GIT_PROTOCOL &
HOME=/data/git exec setpriv --reuid git --regid git --init-groups gitea web -w /data/gitea -c $ini
END
  finish gitea-base:1 debian:12 <<'END'
ENV USER=git GITEA_CUSTOM=/data/gitea
VOLUME /data
EXPOSE 22 3000
ENTRYPOINT ["/usr/bin/entrypoint"]
CMD ["serve"]
END
fi
for version in 1.25.4 1.25.5; do
  have gitea:$version && continue
  need micromamba
  begin
  micromamba create -y -q -p "$WORK/conda" -c conda-forge --no-deps "gitea=$version" >/dev/null
  install -D "$WORK/conda/bin/gitea" "$ROOT/usr/local/bin/gitea"
  rm -rf "$WORK/conda"
  finish gitea:$version gitea-base:1 </dev/null
done
