# mediawiki:1 on Apache, for MariaDB or SQLite. Owners mount /var/www/html/LocalSettings.php, and a volume at images/.
have mediawiki:1 && return
begin
packages mediawiki apache2 libapache2-mod-php php-mysql php-sqlite3 php-intl php-apcu
rm -rf "$ROOT"/var/www/html "$ROOT"/etc/apache2/conf-enabled/mediawiki.conf
# Debian's package has dangling links, such as LocalSettings.php.
chroot "$ROOT" cp -rL /usr/share/mediawiki /var/www/html 2>/dev/null || true
rm -rf "$ROOT"/{usr/share,var/lib}/mediawiki "$ROOT"/var/www/html/extensions{/*,-core}
chroot "$ROOT" install -d -o www-data -g www-data /var/www/{data,html/images,html/cache}
ln -sf /dev/stdout "$ROOT/var/log/apache2/access.log"
ln -sf /dev/stderr "$ROOT/var/log/apache2/error.log"
echo 'ServerName localhost' >"$ROOT/etc/apache2/conf-enabled/zz-docker.conf"
apache_foreground
finish mediawiki:1 debian:12 <<'END'
ENV MW_INSTALL_PATH=/var/www/html
WORKDIR /var/www/html
EXPOSE 80
STOPSIGNAL SIGWINCH
CMD ["apache2-foreground"]
END
