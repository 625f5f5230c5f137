# mariadb:10, with healthcheck.sh and MARIADB_ or MYSQL_ variables for ROOT_PASSWORD, DATABASE, USER and PASSWORD.
have mariadb:10 && return
begin
chroot "$ROOT" groupadd -r -g 999 mysql
chroot "$ROOT" useradd -r -u 999 -g mysql -d /var/lib/mysql mysql
packages mariadb-server
rm -rf "$ROOT"/var/lib/mysql/* "$ROOT"/usr/bin/{aria_*,myisam*,mariadb-{slap,binlog,import,show,conv}}
chroot "$ROOT" install -d -o mysql -g mysql /var/lib/mysql /run/mysqld
sed -i '/^bind-address/d' "$ROOT"/etc/mysql/mariadb.conf.d/50-server.cnf
printf '[mariadbd]\nskip-name-resolve\n' >"$ROOT/etc/mysql/conf.d/docker.cnf"
script /usr/local/bin/healthcheck.sh <<'END'
#!/bin/sh
exec mariadb-admin --protocol=tcp -h 127.0.0.1 ping >/dev/null 2>&1
END
script /usr/local/bin/docker-entrypoint.sh <<'END'
#!/bin/bash
set -e
[ "${1#-}" = "$1" ] || set -- mariadbd "$@"
[ "$1" = mariadbd ] || exec "$@"
if [ "$(id -u)" = 0 ]; then
  find /var/lib/mysql ! -user mysql -exec chown mysql: {} +
  exec setpriv --reuid mysql --regid mysql --init-groups "$0" "$@"
fi
if [ ! -d /var/lib/mysql/mysql ]; then
  root=${MARIADB_ROOT_PASSWORD:-$MYSQL_ROOT_PASSWORD}
  db=${MARIADB_DATABASE:-$MYSQL_DATABASE}
  user=${MARIADB_USER:-$MYSQL_USER}
  password=${MARIADB_PASSWORD:-$MYSQL_PASSWORD}
  [ -z "$MARIADB_RANDOM_ROOT_PASSWORD$MYSQL_RANDOM_ROOT_PASSWORD" ] || root=$(head -c 18 /dev/urandom | base64)
  [ -n "$root" ] || { echo "A new database needs MARIADB_ROOT_PASSWORD." >&2; exit 1; }
  mariadb-install-db --datadir=/var/lib/mysql --auth-root-authentication-method=normal --skip-test-db >/dev/null
  "$@" --skip-networking &
  until mariadb-admin -uroot ping >/dev/null 2>&1; do sleep 1; done
  [ -z "$db" ] || mariadb -uroot -e "CREATE DATABASE \`$db\`"
  [ -z "$user" ] || mariadb -uroot -e "GRANT ALL ON \`$db\`.* TO '$user'@'%' IDENTIFIED BY '$password'"
  mariadb -uroot -e "DELETE FROM mysql.global_priv WHERE user = 'root' AND host != 'localhost';
    ALTER USER root@localhost IDENTIFIED BY '$root'"
  kill $!
  wait
fi
exec "$@"
END
finish mariadb:10 debian:12 <<'END'
VOLUME /var/lib/mysql
EXPOSE 3306
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["mariadbd"]
END
