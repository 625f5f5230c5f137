# Stand-ins for php:8.4-apache and composer:2, from Debian 13. Apache, its settings, the directories, the extensions that
# are loaded and the stop signal are as in the official image. What differs:
# - docker-php-ext-install, docker-php-ext-enable and pecl compile nothing: they load Debian's build of the extension.
#   docker-php-ext-configure does nothing.
# - Composer is Debian's, whose libraries are in the PHP image. The composer image has only its main script.
have php-apache:8.4 && have php-apache:composer && return
begin trixie
packages libapache2-mod-php8.4 apache2 composer \
  php8.4-{cli,bcmath,curl,gd,gmp,intl,mbstring,mysql,opcache,pgsql,readline,redis,soap,sqlite3,xml,zip}
mkdir -p "$ROOT"/usr/local/etc/php/conf.d
cp "$ROOT"/usr/lib/php/8.4/php.ini-{production,development} "$ROOT/usr/local/etc/php/"
rm -r "$ROOT"/etc/php/8.4/{cli,apache2} "$ROOT"/var/www/html/*
printf 'extension=%s\n' mysqlnd pdo xml ctype curl dom fileinfo iconv mbstring pdo_sqlite phar posix readline simplexml \
  sqlite3 tokenizer xmlreader xmlwriter >"$ROOT/usr/local/etc/php/conf.d/00-built-in.ini"
script /usr/local/bin/docker-php-ext-install <<'END'
#!/bin/sh -e
for name; do
  case $name in -j* | install) continue ;; opcache) key=zend_extension ;; *) key=extension ;; esac
  [ "$name" != redis ] || "$0" igbinary
  php -m | grep -qx "$name" && continue
  ls /usr/lib/php/*/"$name.so"
  echo "$key=$name" >"$PHP_INI_DIR/conf.d/docker-php-ext-$name.ini"
done
END
for name in docker-php-ext-enable pecl; do ln -s docker-php-ext-install "$ROOT/usr/local/bin/$name"; done
ln -s /bin/true "$ROOT/usr/local/bin/docker-php-ext-configure"
printf '#!/bin/sh\nexec "$@"\n' | script /usr/local/bin/docker-php-entrypoint
apache_foreground
printf '%s\n' '<FilesMatch \.php$>' 'SetHandler application/x-httpd-php' '</FilesMatch>' 'DirectoryIndex disabled' \
  'DirectoryIndex index.php index.html' >"$ROOT/etc/apache2/conf-enabled/docker-php.conf"
: >"$ROOT/etc/apache2/mods-available/php8.4.conf"
chroot "$ROOT" sh -ec 'mkdir -p /run/lock; install -d -m 1777 -o www-data /run/apache2 /run/lock/apache2 /var/log/apache2
  cd /var/log/apache2; ln -sf /dev/stderr error.log; ln -sf /dev/stdout access.log
  ln -sf /dev/stdout other_vhosts_access.log; chown -h www-data ./*'
install -D -m 644 /etc/ssl/certs/ca-certificates.crt "$ROOT/etc/ssl/certs/ca-certificates.crt"
cp "$BASE/etc/apt/sources.list" "$ROOT/etc/apt/sources.list.d/mirror.list"
mv "$ROOT/usr/bin/composer" "$WORK/composer"
finish php-apache:8.4 debian:13 <<'END'
ENV PHP_INI_DIR=/usr/local/etc/php PHPRC=/usr/local/etc/php PHP_INI_SCAN_DIR=/usr/local/etc/php/conf.d
ENV NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt
ENTRYPOINT ["docker-php-entrypoint"]
STOPSIGNAL SIGWINCH
WORKDIR /var/www/html
EXPOSE 80
CMD ["apache2-foreground"]
END
tar -C "$WORK" --transform 's,^,usr/bin/,' -c composer | docker import - "$PREFIX/php-apache:composer" >/dev/null
