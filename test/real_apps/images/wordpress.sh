# wordpress:6 on Apache, with WORDPRESS_DB_HOST, _USER, _PASSWORD and _NAME, and WORDPRESS_CONFIG_EXTRA.
have wordpress:6 && return
begin
packages wordpress wordpress-theme-twentytwentythree apache2 libapache2-mod-php php-mysql php-gd php-xml
rm -rf "$ROOT"/usr/share/wordpress/{.htaccess,wp-config.php} "$ROOT"/var/www/html/*
# Debian's package has dangling links to optional libraries.
chroot "$ROOT" cp -rL /usr/share/wordpress /usr/src/wordpress || true
rm -rf "$ROOT"/{usr/share,var/lib}/wordpress
chroot "$ROOT" a2enmod -q rewrite remoteip >/dev/null
ln -sf /dev/stdout "$ROOT/var/log/apache2/access.log"
ln -sf /dev/stderr "$ROOT/var/log/apache2/error.log"
cat >"$ROOT/etc/apache2/conf-enabled/zz-docker.conf" <<'END'
ServerName localhost
RemoteIPHeader X-Forwarded-For
RemoteIPInternalProxy 10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 127.0.0.0/8
<Directory /var/www/>
AllowOverride All
</Directory>
END
sed -i '/^LogFormat/s/%h/%a/' "$ROOT/etc/apache2/apache2.conf"
mkdir -p "$ROOT/usr/local/etc/php/conf.d" # where owners mount uploads.ini
cat >"$ROOT/usr/src/wordpress/wp-config-docker.php" <<'END'
<?php
foreach (['HOST' => 'mysql', 'NAME' => 'wordpress', 'USER' => '', 'PASSWORD' => ''] as $key => $default)
  define("DB_$key", getenv("WORDPRESS_DB_$key") ?: $default);
define('DB_CHARSET', 'utf8mb4');
define('WP_DEBUG', (bool) getenv('WORDPRESS_DEBUG'));
define('WP_HTTP_BLOCK_EXTERNAL', true);
$table_prefix = 'wp_';
if (str_contains($_SERVER['HTTP_X_FORWARDED_PROTO'] ?? '', 'https')) $_SERVER['HTTPS'] = 'on';
eval(getenv('WORDPRESS_CONFIG_EXTRA') ?: '');
if (!defined('ABSPATH')) define('ABSPATH', __DIR__ . '/');
require_once ABSPATH . 'wp-settings.php';
END
apache_foreground
script /usr/local/bin/docker-entrypoint.sh <<'END'
#!/bin/bash
set -e
if [ "$1" = apache2-foreground ] && [ ! -e index.php ]; then
  echo "Copying WordPress to $PWD"
  cp -an /usr/src/wordpress/. .
  [ -s wp-config.php ] || cp wp-config-docker.php wp-config.php
  chown -R www-data: .
fi
exec "$@"
END
chroot "$ROOT" chown www-data: /var/www/html
finish wordpress:6 debian:12 <<'END'
ENV PHP_INI_SCAN_DIR=:/usr/local/etc/php/conf.d
WORKDIR /var/www/html
VOLUME /var/www/html
EXPOSE 80
STOPSIGNAL SIGWINCH
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["apache2-foreground"]
END
